import { get, ifAvailable } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { unavailable } from '../parts/access.js'
import { onSubmit } from '../parts/controls.js'
import { searchField } from '../parts/search.js'
import { table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Audit trail',
  style: ['access'],
  needs: (at) => ({
    audit: ifAvailable(get('/access/audit', { user: at.get('user'), cursor: at.get('cursor'), limit: 50 })),
  }),
  draw({ audit }, page) {
    if (!audit) return unavailable(page)
    const user = page.at.get('user')
    return [
      h(
        'form.search',
        { role: 'search', submit: onSubmit() },
        searchField(page, {
          label: 'Filter by user',
          placeholder: 'Exact username',
          filter: 'user',
          also: { cursor: '' },
        }),
      ),
      audit.items.length
        ? table('stacked listed', ['Change', 'When and by whom', 'Values'], audit.items, (it) =>
            row(it, page),
          )
        : h(
            'p.empty',
            user
              ? 'No changes are recorded for this user.'
              : 'No changes yet. Changes to users, roles, tokens, probes, receivers and forwards are listed here, as are backup downloads.',
          ),
      h(
        'p.after',
        page.at.get('cursor') && [h('a', { href: page.link('audit', { user }) }, 'Newest'), ' '],
        audit.next && h('a', { href: page.link('audit', { user, cursor: audit.next }) }, 'Older'),
      ),
    ]
  },
})

/** @param {Answer<'/access/audit'>['items'][number]} it @param {Page} page */
const row = (it, page) =>
  tableRow(
    {},
    [
      `${it.of} `,
      h('b.name', name(it.name, 80)),
      it.of === 'backup'
        ? ' downloaded'
        : it.before
          ? it.after
            ? ' changed'
            : ' removed'
          : it.after && ' added',
    ],
    h(
      'td',
      time(it.time, page.now),
      ', ',
      h('span.name', name(it.who)),
      it.address && h('p.small.soft.name', name(it.address)),
    ),
    h('td.values', it.of !== 'backup' && [value('before', it.before), value('after', it.after)]),
  )

/** @param {string} label @param {string | undefined} text */
const value = (label, text) => text && h('p', h('span.soft', `${label} `), h('code.name', name(text, 2000)))
