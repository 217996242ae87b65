import { get } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { hasLeader, isDown, isSick, withoutLeader } from '../parts/broker-faults.js'
import { tabHead } from '../parts/head.js'
import { state } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/cluster'>['items'][number]} Member */

const columns = ['Node', 'State', 'Role', 'Clients', 'Blocks behind', 'Version', 'Notes']

export default view({
  title: 'Cluster',
  style: true,
  needs: () => ({ nodes: get('/cluster') }),
  draw: ({ nodes: { items } }) => [
    tabHead(title(items), {
      lead: hasLeader(items)
        ? 'Sessions, queues and retained messages belong to the cluster. Other views show only this node’s traffic.'
        : withoutLeader,
    }),
    table('nodes', columns, items, row),
  ],
})

/** @param {Member[]} all */
function title(all) {
  const ready = all.filter((it) => it.state === 'ready').length
  const sick = all.filter(isSick).length
  const problems = sick ? `, but ${count(sick)} ${sick === 1 ? 'has' : 'have'} a problem` : ''
  if (ready === all.length) return `All ${count(ready)} nodes are ready${problems}`
  return `${count(ready)} of ${count(all.length)} nodes ${ready === 1 ? 'is' : 'are'} ready`
}

/** @param {Member} it */
function row(it) {
  const shape = shapeOf(it)
  /** @param {number | undefined} n @param {string} label for a phone, where the columns have no headings */
  const figure = (n, label) =>
    h('td', h('span.label.soft', `${label} `), n === undefined ? h('span.soft', 'unknown') : count(n))
  return tableRow(
    { key: it.name, class: shape === 'failing' ? 'failing' : '' },
    [h('span.name', name(it.name, 60)), it.here && h('span.soft', ' (this node)')],
    h('td', state(shape, it.state)),
    h('td', it.role),
    figure(it.clients, 'Clients'),
    figure(it.lag, 'Blocks behind'),
    h('td', name(it.version ?? '', 40)),
    h(
      'td',
      it.monitor && h('p', monitor(it.monitor)),
      it.problem && h('p', name(it.problem, 400)),
      it.differs && state('warning', `settings differ: ${it.differs.join(', ')}`),
    ),
  )
}

/** @param {Member} it */
function shapeOf(it) {
  if (isDown(it)) return 'failing'
  if (isSick(it)) return 'warning'
  return it.state === 'ready' ? 'ok' : 'maintenance'
}

/** What a node does for the monitor. @param {string} role */
function monitor(role) {
  if (role === 'runs') return 'runs the monitor'
  if (role === 'standby') return h('span.soft', 'can take over the monitor')
  return state(
    'warning',
    role === 'failed' ? 'cannot start the monitor' : 'has no current copy of the monitor’s history',
  )
}
