// What became of one tracked message, or of all that match a topic filter.
import { get } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { namedClientLink } from '../parts/client-name.js'
import { button, onSubmit } from '../parts/controls.js'
import { head, section } from '../parts/head.js'
import { fate, states } from '../parts/outcome.js'
import { offsetPager } from '../parts/pager.js'
import { searchField } from '../parts/search.js'
import { shape } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { point, timeChart } from '../parts/time-chart.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'
import { command } from './rollout-command.js'
import { withdrawRest } from './rollout-withdraw.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/outcomes/rollout'>} Rollout */
/** @typedef {Answer<'/outcomes/messages'>['items'][number]} Message */
/** @typedef {{ id?: string, filter?: string }} Selection */

const perPage = 100
/** The states of recipients, in the order of the bar. */
const order = /** @type {const} */ (['rejected', 'dropped', 'withdrawn', 'waiting', 'sent', 'acknowledged'])
/** These states are shown even without recipients. */
const usualStates = ['rejected', 'waiting', 'acknowledged']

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
    const part = { state: at.get('state'), match: at.get('match'), offset: at.get('offset') }
    return {
      messages: get('/outcomes/messages', { ...selection, limit: 1 }),
      rollout: get('/outcomes/rollout', { ...selection, ...part, limit: perPage }),
    }
  },
  draw({ messages, rollout }, page) {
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
      progress(rollout, page),
      h(
        'div.beside',
        curve(rollout, page),
        newest && section(selection.id ? 'Command' : 'Last command', command(newest, page)),
      ),
      h(
        'div.bar',
        h('h2', 'Recipients'),
        h(
          'form.search',
          { role: 'search', submit: onSubmit() },
          searchField(page, {
            label: 'Find a recipient',
            placeholder: 'Device or client ID',
            also: { offset: '' },
          }),
        ),
      ),
      recipients(rollout, selection, page),
      offsetPager('recipients', { total: rollout.total, perPage }, page),
      h(
        'p.after.soft',
        rollout.incomplete &&
          'Older outcomes have been deleted, so the list and the curve may be incomplete. ',
        'A device that was offline without a persistent session was no recipient, and is not listed. ',
        'An acknowledgement does not prove that a device has executed a command.',
      ),
    ]
  },
})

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

/** @param {Rollout} it */
const countsOf = ({ counts, withdrawn }) => ({ ...counts, withdrawn })

/** @param {Rollout} it */
const totalOf = (it) => order.reduce((sum, state) => sum + countsOf(it)[state], 0)

/** A bar of the states, and their counts. Each count is a button that chooses its list. @param {Rollout} it @param {Page} page */
function progress(it, page) {
  const counts = countsOf(it)
  const chosen = page.at.get('state') ?? ''
  /** @param {(typeof order)[number] | ''} state @param {number} n */
  const number = (state, n) =>
    button(
      [h('b', count(n)), ' ', h('span', state ? [shape(states[state].shape), states[state].label] : 'All')],
      () => page.choose({ state, offset: '' }),
      { key: `state ${state}`, class: `is-${state}`, ariaPressed: state === chosen },
    )
  const shown = order.filter((state) => counts[state] > 0 || usualStates.includes(state) || state === chosen)
  return [
    h(
      'div.shares',
      { ariaHidden: 'true' },
      order.map(
        (state) =>
          counts[state] > 0 && h('i', { key: state, class: `is-${state}`, '--share': counts[state] }),
      ),
    ),
    h(
      'div.numbers',
      { role: 'group', ariaLabel: 'Recipients by outcome' },
      number('', totalOf(it)),
      shown.map((state) => number(state, counts[state])),
    ),
  ]
}

/** The acknowledgements over time. It runs on while recipients wait. @param {Rollout} it @param {Page} page */
function curve(it, page) {
  const steps = it.curve.map(({ at, acknowledged }) => point(Date.parse(at), acknowledged))
  if (steps.length < 2) return section('Acknowledgements', h('p.soft', 'None so far.'))
  // A count stays the same until the next acknowledgement.
  const points = steps.flatMap((step, i) => (i ? [point(step.at, steps[i - 1].value), step] : step))
  const from = points[0].at
  const last = points[points.length - 1].at
  const to = Math.max(from + 1000, it.counts.waiting ? page.now.getTime() : last + (last - from) / 10)
  const lines = [
    { label: 'Acknowledged', color: 'ok', points },
    { label: 'Recipients', color: 'edge', points: [point(from, totalOf(it)), point(to, totalOf(it))] },
  ]
  return section(
    'Acknowledgements',
    timeChart('Acknowledgements over time', { from, to, lines, format: count }, page),
  )
}

/** @param {Rollout} list @param {Selection} selection @param {Page} page */
function recipients({ items }, { filter }, page) {
  if (!items.length) return h('p.empty', 'No recipients in this list.')
  return table('stacked', ['Recipient', ...(filter ? ['Message'] : []), 'Outcome'], items, (it) =>
    tableRow(
      { key: `${it.id} ${it.client}` },
      namedClientLink(page, it.client ?? ''),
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
