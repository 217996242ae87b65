// The recent tracked messages. Each leads to its rollout.
import { get } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { namedClientLink } from '../parts/client-name.js'
import { addressField, onSubmit } from '../parts/controls.js'
import { tally } from '../parts/outcome.js'
import { table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Outcomes',
  style: ['access', 'rollout'],
  needs: (at) => ({ messages: get('/outcomes/messages', { cursor: at.get('cursor'), limit: 50 }) }),
  draw({ messages }, page) {
    const cursor = page.at.get('cursor')
    if (!messages.items.length && !cursor) return nothingTracked()
    return [
      filterForm(page),
      table('stacked', ['Topic', 'Published', 'Recipients'], messages.items, (it) => row(it, page)),
      h(
        'p.after',
        cursor && [h('a', { href: page.link('outcomes') }, 'Newest'), ' '],
        messages.next && h('a', { href: page.link('outcomes', { cursor: messages.next }) }, 'Older'),
      ),
    ]
  },
})

const nothingTracked = () =>
  h(
    'div.empty',
    h('p', 'There are no tracked messages.'),
    h(
      'p',
      'Messages that you publish in the web UI are listed here, with what became of them. To track those of other senders, add a rule with ',
      h('code', 'track: true'),
      ' to the setting ',
      h('code', 'messages'),
      '.',
    ),
  )

/** Opens the rollout of a topic filter, once the API has accepted the filter. @param {Page} page */
const filterForm = (page) =>
  h(
    'form.question',
    {
      submit: onSubmit(async (form) => {
        const filter = String(form.get('filter')).trim()
        const isValid = await page.act('GET', get('/outcomes/messages', { filter, limit: 1 }).path)
        if (isValid) location.hash = page.link('rollout', { filter })
      }),
    },
    addressField(page, 'filter', 'All messages on these topics', 'pumps/+/update', {
      class: 'mono',
      required: true,
      autocapitalize: 'none',
    }),
    h('button', 'Show rollout'),
  )

/** @param {Answer<'/outcomes/messages'>['items'][number]} it @param {Page} page */
const row = (it, page) =>
  tableRow(
    { key: it.id },
    h('a.mono.name', { href: page.link('rollout', { id: it.id }) }, name(it.topic, 120)),
    h('td', time(it.published, page.now), it.sender && [' by ', namedClientLink(page, it.sender)]),
    h('td', tally(it)),
  )
