import { address, get, ifAvailable, maybe } from '../api.js'
import { h, revealDetails } from '../dom.js'
import { count, name, plural } from '../format.js'
import { change } from '../parts/access.js'
import { withCode } from '../parts/code.js'
import { button } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { deadLetters, forwardKinds, forwardTrouble } from '../parts/forward.js'
import { section, tabHead } from '../parts/head.js'
import { pager } from '../parts/pager.js'
import { state } from '../parts/state.js'
import { removeButton } from '../parts/stored.js'
import { table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'
import { askToDiscard, payloadOf, retryAll, stuckMessage } from './forwards-refused.js'

/** @import { Answer } from '../api.js' */
/** @import { State } from '../parts/state.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/forwards'>['items'][number]} Forward */
/** @typedef {Answer<'/forwards/{forward}/rejected'>} Rejected */

const perPage = 100
/** Reasons for dropping a message that are intentional, and do not count as loss. */
const onPurpose = ['no_value', 'loop', 'secret', 'needless_copy', 'already_written', 'duplicate']
/** A forward counts as behind once a message has waited longer than this, in milliseconds. */
const lateAfter = 10_000

export default view({
  title: 'Forwards',
  style: ['access', 'forwards'],
  needs(at) {
    const forward = at.get('rejected')
    const part = { forward, offset: at.get('offset'), count: perPage }
    return {
      all: get('/forwards'),
      stored: ifAvailable(get('/stored-forwards')),
      ...(forward ? { rejected: maybe(get('/forwards/{forward}/rejected', part)) } : {}),
    }
  },
  draw({ all, stored, rejected }, page) {
    const items = all.items.filter((it) => isBridgeOrSink(it) || hasTrouble(it, page.now))
    const chosen = page.at.get('rejected') ?? ''
    return [
      tabHead(title(items, page.now), {
        lead: items.some(isBridgeOrSink)
          ? 'Messages are queued on this broker until they reach their destination.'
          : 'A bridge exchanges messages with another broker. A sink writes them to a database or a web service.',
        actions: stored && button('Add a bridge or sink', () => openForm(page), { class: 'main' }),
      }),
      items.length > 0 &&
        table('stacked', ['Forward', 'State', 'Queue size', 'Messages', 'Notes', h('td')], items, (it) =>
          row(it, page),
        ),
      stored && overruled(stored.items, items, page),
      rejected &&
        h('section', { key: `rejected ${chosen}`, made: revealDetails }, rejections(chosen, rejected, page)),
    ]
  },
})

/** @param {Page} page @param {string} [edit] name of a stored forward */
const openForm = (page, edit) => (location.hash = page.link('add-forward', { edit }))

/** @param {Forward} it */
const isBridgeOrSink = (it) => it.kind !== 'history'

/** @param {Forward} it @param {Date} now */
const isBehind = (it, now) => !it.holds && it.oldest && now.getTime() - Date.parse(it.oldest) > lateAfter

/** @param {Forward} it @param {Date} now */
const isCurrent = (it, now) => ['up', 'idle'].includes(it.state) && !isBehind(it, now)

/** @param {Forward} it @param {Date} now */
const hasTrouble = (it, now) =>
  !isCurrent(it, now) || it.problem || it.rejected > 0 || Object.keys(it.drops ?? {}).length > 0

/** @param {Forward[]} all @param {Date} now */
function title(all, now) {
  const troubled = all.filter((it) => it.problem && it.health !== 'dead_letters')
  const more = troubled.length - 1
  if (more > 0)
    return `${forwardTrouble(troubled[0])}, and ${count(more)} more ${more === 1 ? 'has a problem' : 'have problems'}`
  if (troubled.length) return forwardTrouble(troubled[0])
  const other = all.find((it) => !isCurrent(it, now))
  if (other) return `${name(other.name)} is ${stateOf(other, now)[1].toLowerCase()}`
  const rejecting = all.find((it) => it.rejected > 0)
  if (rejecting) return forwardTrouble(rejecting)
  return all.some(isBridgeOrSink) ? 'Up to date' : 'No bridges or sinks'
}

/** @type {Record<string, [State, string]>} */
const states = {
  up: ['ok', 'Up to date'],
  idle: ['offline', 'No messages yet'],
  starting: ['offline', 'Starting'],
  waiting: ['failing', 'Waiting'],
  paused: ['maintenance', 'Paused'],
  removed: ['offline', 'Removed'],
  elsewhere: ['warning', 'On an unresponsive node'],
}

/** @param {Forward} it @param {Date} now @returns {[State, string]} */
function stateOf(it, now) {
  const works = ['up', 'idle'].includes(it.state)
  if (works && isBehind(it, now)) return ['warning', 'Behind']
  if (works && it.rejected > 0) return ['warning', 'Not all delivered']
  return states[it.state] ?? ['offline', it.state]
}

/** @param {string} why @param {number} n */
function drop(why, n) {
  if (why === 'discarded') return h('p.soft', `${deadLetters(n)} discarded`)
  return onPurpose.includes(why)
    ? h('p.soft', `${count(n)} skipped: ${why.replaceAll('_', ' ')}`)
    : h('p', state('warning', `${count(n)} dropped: ${why.replaceAll('_', ' ')}`))
}

/** @param {Page} page @param {string} forward @param {'pause' | 'resume'} verb @param {string} label */
const command = (page, forward, verb, label) =>
  page.may('operate') &&
  button(label, () => page.act('POST', address(`/forwards/{forward}/${verb}`, { forward })), { key: verb })

/** @param {Forward} it @param {Page} page */
function row(it, page) {
  const [shape, word] = stateOf(it, page.now)
  return tableRow(
    { key: it.name, class: shape === 'failing' ? 'failing' : '' },
    [
      h('b.name', name(it.name, 80)),
      h('p.small.soft.name.goes-to', destination(it), it.node && `, on ${name(it.node)}`),
      it.file && h('p.small.soft.name', `defined in ${name(it.file)}`),
    ],
    h('td', state(shape, word)),
    h(
      'td.amount',
      `${count(it.backlog)} ${it.holds ? 'collected' : 'waiting'}`,
      it.oldest && h('p.small.soft', 'since ', time(it.oldest, page.now)),
    ),
    h(
      'td.amount',
      `${count(it.forwarded)} forwarded`,
      it.received > 0 && h('p.small.soft', `${count(it.received)} received`),
    ),
    h(
      'td',
      it.problem && [
        h('p.name', name(it.problem, 400)),
        it.hint && h('p.soft.name', withCode(name(it.hint, 400))),
      ],
      stuckMessage(it, page),
      !it.problem &&
        !it.rejected &&
        ['idle', 'up'].includes(it.state) &&
        it.hint &&
        h('p.soft.name', withCode(name(it.hint, 400))),
      it.state === 'removed' &&
        h('p', 'No new messages are queued. A new forward with this name will take over the queue.'),
      it.rejected > 0 &&
        h(
          'p',
          h('a', { href: page.link('forwards', { rejected: it.name }) }, `${count(it.rejected)} rejected`),
        ),
      Object.entries(it.drops ?? {}).map(([why, n]) => drop(why, n)),
    ),
    h(
      'td.number',
      h(
        'div.commands',
        it.state === 'paused' && command(page, it.name, 'resume', 'Resume'),
        ['up', 'idle', 'waiting'].includes(it.state) && command(page, it.name, 'pause', 'Pause'),
        page.may('admin') && [
          it.stored && button('Edit', () => openForm(page, it.name), { key: 'edit' }),
          it.stored && button('Remove…', () => askToRemove(it, page), { key: 'remove', class: 'danger' }),
          it.state === 'removed' &&
            button('Delete…', () => deleteQueue(it.name, it.backlog + it.rejected, page), {
              key: 'delete',
              class: 'danger',
            }),
        ],
      ),
    ),
  )
}

/** @param {Forward} it */
function destination({ kind = '', destination }) {
  const to = name(destination ?? '')
  if (!to) return forwardKinds[kind] ?? kind
  if (kind === 'publish') return `Copies to ${to}`
  if (kind === 'history') return `Messages in ${to}`
  if (kind === 'bridge') return `Bridge to ${to}`
  return Object.hasOwn(forwardKinds, kind) ? `${forwardKinds[kind]} at ${to}` : `${kind} to ${to}`
}

/**
 * The queue grows until the forward is removed, so its deletion is confirmed afterwards, with the final count.
 *
 * @param {Forward} it
 * @param {Page} page
 */
function askToRemove({ name: forward, backlog, rejected }, page) {
  const held = backlog + rejected
  dialog({
    title: `Remove ${name(forward)}?`,
    action: 'Remove',
    danger: true,
    content: () => [
      h('p', 'The forward will be stopped and its settings deleted. You cannot undo this.'),
      h(
        'p',
        held > 0
          ? `Queued or rejected messages: ${count(held)}. You can then keep or delete them.`
          : 'Its queue is empty.',
      ),
    ],
    async run() {
      /** @type {{ kept: number } | undefined} */
      const answer = await page.act('DELETE', address('/stored-forwards/{forward}', { forward }))
      if (!answer) return false
      page.say(`Removed ${name(forward)}.`)
      if (answer.kept > 0) deleteQueue(forward, answer.kept, page)
      return true
    },
  })
}

/** @param {string} forward a removed one @param {number} held its messages @param {Page} page */
const deleteQueue = (forward, held, page) =>
  dialog({
    title: `Delete ${plural(held, 'message')} of ${name(forward)}?`,
    action: 'Delete',
    danger: true,
    content: () =>
      h('p', 'You cannot undo this. If you cancel, a new forward with this name can take over the queue.'),
    run() {
      const path = address('/forwards/{forward}', { forward })
      return change(page, `Deleted the queue of ${name(forward)}.`, 'DELETE', path)
    },
  })

/**
 * Lists the stored forwards that are unused because the configuration file has a forward of the same name.
 *
 * @param {Answer<'/stored-forwards'>['items']} stored
 * @param {Forward[]} running
 * @param {Page} page
 */
function overruled(stored, running, page) {
  const all = stored.filter(
    (it) => it.unused && !running.some((other) => other.stored && other.name === it.name),
  )
  return (
    all.length > 0 &&
    section(
      'Stored but not in use',
      table('stacked', ['Forward', 'Reason', h('td')], all, ({ name: forward, unused = '' }) =>
        tableRow(
          { key: forward },
          h('b.name', name(forward)),
          h('td.name', name(unused, 300)),
          h(
            'td.number',
            removeButton(
              page,
              `the stored ${name(forward)}`,
              'The forward defined in the file keeps running.',
              address('/stored-forwards/{forward}', { forward }),
            ),
          ),
        ),
      ),
    )
  )
}

/** @param {string} forward @param {Rejected} rejected @param {Page} page */
const rejections = (forward, { items, total, offset = 0 }, page) =>
  section(
    `Rejected by the destination of ${name(forward)}`,
    total
      ? [
          h(
            'div.commands.for-all',
            page.may('operate') && button('Retry all', () => retryAll(forward, page), { key: 'retry' }),
            page.may('admin') &&
              button('Discard all…', () => askToDiscard(forward, page), { key: 'discard', class: 'danger' }),
          ),
          pages(offset, items.length, total, page),
          table('stacked', ['Topic', 'Rejected', 'Reason', 'Payload'], items, (it) =>
            tableRow(
              {},
              h('p.name.goes-to', name(it.topic)),
              h('td', time(it.at, page.now)),
              h('td.name', name(it.reason, 400)),
              h('td', payloadOf(it, 200)),
            ),
          ),
        ]
      : h('p.soft', 'The dead-letter queue is empty.'),
  )

/** @param {number} offset @param {number} shown @param {number} total @param {Page} page */
function pages(offset, shown, total, page) {
  const end = offset + shown
  const turns = {
    Oldest: offset > 0 && { offset: '' },
    Older: offset > 0 && { offset: Math.max(0, Math.min(offset, total) - perPage) },
    Newer: end < total && { offset: end },
    Newest: end < total && { offset: Math.max(end, total - perPage) },
  }
  const position = shown ? `${count(offset + 1)} to ${count(end)}` : 'None'
  return pager('dead letters', `${position} of ${count(total)}`, turns, page)
}
