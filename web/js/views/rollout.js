// What became of one tracked message, or of all that match a topic filter.
import { get } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { namedClientLink } from '../parts/client-name.js'
import { button, onSubmit } from '../parts/controls.js'
import { head } from '../parts/head.js'
import { fate, stateNames, states } from '../parts/outcome.js'
import { searchField } from '../parts/search.js'
import { shape } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'
import { withdrawRest } from './rollout-withdraw.js'

/** @import { Answer } from '../api.js' */
/** @import { Counts, State } from '../parts/outcome.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/outcomes'>} Recipients */
/** @typedef {{ id?: string, filter?: string }} Selection */

const perPage = 100
/** These states are shown even without recipients. */
const usualStates = ['waiting', 'acknowledged', 'rejected', 'dropped']

/** @param {URLSearchParams} at @returns {Selection} */
function selectionIn(at) {
  const id = at.get('id')
  return id ? { id } : { filter: at.get('filter') || '#' }
}

export default view({
  title: 'Rollout',
  style: ['access', 'rollout'],
  needs(at) {
    const selection = selectionIn(at)
    const part = { state: at.get('state'), client: at.get('client'), cursor: at.get('cursor') }
    return {
      messages: get('/outcomes/messages', { ...selection, limit: 1 }),
      whole: get('/outcomes', { ...selection, limit: 1 }), // the counts of the list follow the search
      list: get('/outcomes', { ...selection, ...part, limit: perPage }),
    }
  },
  draw({ messages, whole, list }, page) {
    const selection = selectionIn(page.at)
    const [newest] = messages.items
    const topic = selection.filter ?? newest.topic
    return [
      head(name(topic, 200), {
        path: [['Outcomes', page.link('outcomes')]],
        lead: selection.id ? aboutMessage(newest, page) : aboutFilter(newest, page),
        actions:
          page.may('operate') &&
          newest &&
          button('Withdraw the rest…', () => withdrawRest(selection, topic, page)),
      }),
      numbers(whole.counts, page),
      h(
        'form.search',
        { role: 'search', submit: onSubmit() },
        searchField(page, {
          label: 'Find a recipient',
          placeholder: 'Exact client ID',
          filter: 'client',
          also: { cursor: '' },
        }),
      ),
      recipients(list, selection, page),
      turns(list, page),
      h(
        'p.after.soft',
        list.incomplete && 'Older outcomes have been deleted, so the list may be incomplete. ',
        'An acknowledgement does not prove that a device has executed a command.',
      ),
    ]
  },
})

/** @typedef {Answer<'/outcomes/messages'>['items'][number]} Message */

/** @param {Message} it @param {Page} page */
const aboutMessage = (it, page) => [
  h(
    'span',
    'Published ',
    time(it.published, page.now),
    it.sender && [' by ', namedClientLink(page, it.sender)],
  ),
  h('span', 'ID ', h('code.name', it.id)),
]

/** @param {Message | undefined} newest @param {Page} page */
const aboutFilter = (newest, page) =>
  newest
    ? h('span', 'All tracked messages on these topics. Last published ', time(newest.published, page.now))
    : 'No tracked message matches this filter.'

/** The counts. Each is a button that chooses its list. @param {Counts} counts @param {Page} page */
function numbers(counts, page) {
  const chosen = page.at.get('state') ?? ''
  /** @param {State | ''} state @param {number} n */
  const number = (state, n) =>
    button(
      [h('b', count(n)), ' ', h('span', state ? [shape(states[state].shape), states[state].label] : 'All')],
      () => page.choose({ state, cursor: '' }),
      { key: `state ${state}`, ariaPressed: state === chosen },
    )
  const shown = stateNames.filter((it) => counts[it] > 0 || usualStates.includes(it) || it === chosen)
  const total = stateNames.reduce((sum, it) => sum + counts[it], 0)
  return h(
    'div.numbers',
    { role: 'group', ariaLabel: 'Recipients by outcome' },
    number('', total),
    shown.map((it) => number(it, counts[it])),
  )
}

/** @param {Recipients} list @param {Selection} selection @param {Page} page */
function recipients({ items }, { filter }, page) {
  if (!items.length) return h('p.empty', 'No recipients in this list.')
  return table('stacked', ['Recipient', ...(filter ? ['Message'] : []), 'Outcome'], items, (it) =>
    tableRow(
      { key: `${it.id} ${it.client}` },
      it.client ? namedClientLink(page, it.client) : h('span.soft', 'None'),
      filter &&
        h(
          'td',
          h('a.mono.name', { href: page.link('rollout', { id: it.id }) }, name(it.topic, 120)),
          ' ',
          h('span.soft', time(it.published, page.now)),
        ),
      h('td', fate(it), it.time && [' ', h('span.soft', time(it.time, page.now))]),
    ),
  )
}

/** The buttons that turn the pages. @param {Recipients} list @param {Page} page */
function turns({ next }, page) {
  const cursor = page.at.get('cursor') ?? ''
  /** @type {Map<string, string>} the cursor of the page before each page that was opened */
  const before = (page.memory.before ??= new Map())
  /** @param {string} to */
  function turn(to) {
    page.choose({ cursor: to })
    scrollTo(0, 0)
  }
  function forward() {
    before.set(next ?? '', cursor)
    turn(next ?? '')
  }
  return (
    (cursor || next) &&
    h(
      'nav.turns',
      { ariaLabel: 'Pages of recipients' },
      button('First', () => turn(''), { disabled: !cursor }),
      button('Previous', () => turn(before.get(cursor) ?? ''), { disabled: !before.has(cursor) }),
      button('Next', forward, { disabled: !next }),
    )
  )
}
