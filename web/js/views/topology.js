import { get } from '../api.js'
import { h } from '../dom.js'
import { bytes, count, name, rate, ratePeriod, secondsSince } from '../format.js'
import { clientName } from '../parts/client-name.js'
import { checkbox, choice } from '../parts/controls.js'
import { flow } from '../parts/flow.js'
import { tabHead } from '../parts/head.js'
import { view } from '../view.js'

/** @import { Page } from '../view.js' */
/** @import { Column, Flows, Row } from '../parts/flow.js' */

export default view({
  title: 'Topology',
  style: true,
  needs: (at) => ({
    flows: get('/flows', { open: at.get('open'), row: at.get('row'), hide_probes: !at.get('probes') }),
  }),
  draw({ flows }, page) {
    const by = page.at.get('by') === 'bytes' ? 'bytes' : 'messages'
    const opened = page.at.get('open')
    const row = page.at.get('row') ?? ''
    return [
      tabHead(opened ? (row ? name(row, 80) : `other ${opened}`) : 'Who sends what to whom', {
        path: opened ? [['All traffic', page.link('topology', kept(page))]] : undefined,
        lead: lead(flows, by, page.now),
        actions: [
          checkbox(
            'Show Myelin’s own clients',
            {
              checked: Boolean(page.at.get('probes')),
              change: () => page.choose({ probes: page.at.get('probes') ? '' : 1 }),
            },
            'choice',
          ),
          choice('Width', by, ['messages', 'bytes'], (by) => page.choose({ by })),
        ],
      }),
      h(
        'div.frame',
        { key: 'frame', made: (/** @type {Element} */ element) => measure(element, page) },
        !flows.topics.length && !flows.subscribers.length
          ? nothing(flows, page)
          : page.memory.width &&
              flow(flows, {
                width: page.memory.width,
                by,
                traced: page.memory.traced,
                trace: (traced) => page.remember({ traced }),
                open: (column, it) => target(column, it, page),
                label: (column, it) => label(column, it, page),
              }),
      ),
      several(flows) &&
        h(
          'p.soft.note',
          'A * or + replaces the part that differs between names. Open a row to see its members.',
        ),
    ]
  },
})

/** The choices that stay when a row is opened or closed. @param {Page} page */
const kept = (page) => ({ by: page.at.get('by'), probes: page.at.get('probes') })

/** Redraws the view whenever the element's width changes. @param {Element} element @param {Page} page */
function measure(element, page) {
  new ResizeObserver(() => {
    if (!element.clientWidth || page.memory.width === element.clientWidth) return
    page.remember({ width: element.clientWidth })
  }).observe(element)
}

/** @param {Flows} flows @param {'messages' | 'bytes'} by @param {Date} now */
function lead({ publishers, subscribers, sampled, collected_since: since }, by, now) {
  const field = by === 'bytes' ? 'bytes' : 'rate'
  const into = publishers.reduce((sum, it) => sum + it[`${field}_out`], 0)
  const out = subscribers.reduce((sum, it) => sum + it[`${field}_in`], 0)
  const text = (/** @type {number} */ n) => (by === 'bytes' ? `${bytes(n)}/s` : rate(n))
  return [
    h('span', `${text(into)} in`),
    h('span', `${text(out)} out`),
    h('span', `averaged over ${ratePeriod(since, now)}`),
    sampled > 1 && h('span', `estimated from 1 in ${count(sampled)} messages`),
  ]
}

/** @param {Flows} flows */
const several = ({ publishers, topics, subscribers }) =>
  [...publishers, ...topics, ...subscribers].some((it) => it.name && it.members > 1)

/** @param {Column} column @param {Row} row @param {Page} page */
function label(column, row, page) {
  if (!row.name) return 'others'
  return column !== 'topics' && row.members === 1 ? clientName(page, row.name) : row.name
}

/**
 * The link for a row. A single client or topic leads to its own view, and a group expands within this view.
 *
 * @param {Column} column
 * @param {Row} row
 * @param {Page} page
 */
function target(column, row, page) {
  if (row.name.length > 1000) return undefined
  if (row.members === 1 && row.name)
    return column === 'topics'
      ? { href: page.link('topics', { topic: row.name }), title: 'Show topic' }
      : { href: page.link('device', { name: `client:${row.name}` }), title: 'Show device' }
  // The row "others" depends on the group that is open, so it cannot be expanded from within a group.
  if (!row.name && page.at.get('open')) return undefined
  return {
    href: page.link('topology', { open: column, row: row.name, ...kept(page) }),
    title: 'Show members',
  }
}

/** @param {Flows} flows @param {Page} page */
function nothing(flows, page) {
  const seconds = secondsSince(flows.collected_since, page.now)
  const period = ratePeriod(flows.collected_since, page.now)
  if (page.at.get('open') && seconds >= 10) return h('p.empty', `No traffic here in ${period}.`)
  return h(
    'div.empty',
    h(
      'p',
      seconds < 10
        ? 'Waiting for messages. They are counted only while this view is open.'
        : `No messages in ${period}.`,
    ),
    h('p', 'Devices appear here as soon as they send or receive a message.'),
  )
}
