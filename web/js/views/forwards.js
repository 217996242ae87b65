import { address, get, maybe } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { button } from '../parts/controls.js'
import { section, tabHead } from '../parts/head.js'
import { state } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/forwards'>['items'][number]} Forward */
/** @typedef {Answer<'/forwards/{forward}/rejected'>} Rejected */

const mostShown = 100
/** The reasons for drops that are no loss. */
const onPurpose = ['no_value', 'loop']

export default view({
  title: 'Forwards',
  style: ['access'],
  needs(at) {
    const forward = at.get('rejected')
    return {
      all: get('/forwards'),
      ...(forward ? { rejected: maybe(get('/forwards/{forward}/rejected', { forward })) } : {}),
    }
  },
  draw: ({ all: { items }, rejected }, page) => [
    tabHead(title(items), {
      lead: items.length
        ? 'A message waits on this broker until its destination has it.'
        : 'Bridges and sinks pass messages on to other brokers and to databases. Add the section bridges or sinks to the configuration, and reload.',
    }),
    items.length > 0 &&
      table('stacked', ['Forward', 'State', 'Queue', 'Messages', 'Notes', h('td')], items, (it) =>
        row(it, page),
      ),
    rejected && rejections(page.at.get('rejected') ?? '', rejected, page),
  ],
})

/** @param {Forward} it */
const works = (it) => it.state === 'up' || it.state === 'idle'

/** @param {Forward[]} all */
function title(all) {
  const troubled = all.filter((it) => !works(it)).length
  if (!all.length) return 'No bridges or sinks'
  if (!troubled) return all.length === 1 ? 'The forward works' : `All ${count(all.length)} forwards work`
  return `${count(troubled)} of ${count(all.length)} forwards ${troubled === 1 ? 'passes' : 'pass'} nothing on`
}

/** @param {Page} page @param {string} forward @param {'pause' | 'resume' | 'skip' | 'retry'} verb @param {string} label */
const command = (page, forward, verb, label) =>
  page.may('operate') &&
  button(label, () => page.act('POST', address(`/forwards/{forward}/${verb}`, { forward })), { key: verb })

/** @param {Forward} it @param {Page} page */
function row(it, page) {
  const shape = works(it) ? 'ok' : it.state === 'waiting' ? 'failing' : 'maintenance'
  return tableRow(
    { key: it.name, class: shape === 'failing' ? 'failing' : '' },
    [
      h('b.name', name(it.name, 80)),
      h(
        'p.small.soft.name',
        it.kind,
        it.destination && ` to ${name(it.destination)}`,
        it.node && `, on ${name(it.node)}`,
      ),
    ],
    h('td', state(shape, it.state)),
    h(
      'td',
      `${count(it.backlog)} waiting`,
      it.oldest && h('p.small.soft', 'since ', time(it.oldest, page.now)),
    ),
    h(
      'td',
      `${count(it.forwarded)} passed on`,
      it.received > 0 && h('p.small.soft', `${count(it.received)} received`),
    ),
    h(
      'td',
      it.problem && [h('p.name', name(it.problem, 400)), it.hint && h('p.soft.name', name(it.hint, 400))],
      it.state === 'removed' && h('p', 'The configuration no longer has it.'),
      it.rejected > 0 &&
        h(
          'p',
          h('a', { href: page.link('forwards', { rejected: it.name }) }, `${count(it.rejected)} rejected`),
        ),
      Object.entries(it.drops ?? {}).map(([why, n]) =>
        onPurpose.includes(why)
          ? h('p.soft', `${count(n)} left out: ${why.replaceAll('_', ' ')}`)
          : h('p', state('warning', `${count(n)} dropped: ${why.replaceAll('_', ' ')}`)),
      ),
    ),
    h(
      'td.number',
      it.state === 'paused' && command(page, it.name, 'resume', 'Resume'),
      ['up', 'idle', 'waiting'].includes(it.state) && command(page, it.name, 'pause', 'Pause'),
    ),
  )
}

/** @param {string} forward @param {Rejected} rejected @param {Page} page */
const rejections = (forward, { items, total }, page) =>
  section(
    `Rejected by the destination of ${name(forward)}`,
    items.length
      ? [
          h('p', command(page, forward, 'retry', 'Send them again')),
          Math.min(items.length, mostShown) < total &&
            h('p.soft', `These are ${count(Math.min(items.length, mostShown))} of ${count(total)}.`),
          table('stacked', ['Topic', 'Rejected', 'Why', 'Payload'], items.slice(-mostShown).reverse(), (it) =>
            tableRow(
              {},
              h('span.name', name(it.topic)),
              h('td', time(it.at, page.now)),
              h('td.name', name(it.reason, 400)),
              h('td', h('code.name', name(it.payload ?? `${count(it.size)} bytes`, 200))),
            ),
          ),
        ]
      : h('p.soft', 'No message is set aside.'),
  )
