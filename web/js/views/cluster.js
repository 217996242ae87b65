import { get } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { tabHead } from '../parts/head.js'
import { state } from '../parts/state.js'
import { scrolling, table, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/cluster'>['items'][number]} Member */

const columns = ['Node', 'State', 'Role', 'Clients', 'Blocks behind', 'Version', 'Notes']

export default view({
  title: 'Cluster',
  needs: () => ({ nodes: get('/cluster') }),
  draw: ({ nodes: { items } }) => [
    tabHead(title(items), {
      lead: items.some((it) => it.role === 'leader' && it.state !== 'unreachable')
        ? 'Sessions, queues and retained messages belong to the cluster. Traffic in other views is that of this node.'
        : 'This node reaches no leader. It acknowledges no message until a majority of the nodes is back.',
    }),
    scrolling('Nodes', table('', columns, items, row)),
  ],
})

/** @param {Member[]} all */
function title(all) {
  const ready = all.filter((it) => it.state === 'ready').length
  if (ready === all.length) return `All ${count(ready)} nodes are ready`
  return `${count(ready)} of ${count(all.length)} nodes ${ready === 1 ? 'is' : 'are'} ready`
}

/** @param {Member} it */
function row(it) {
  const shape = it.state === 'ready' ? 'ok' : it.state.startsWith('drain') ? 'maintenance' : 'failing'
  /** @param {number | undefined} n */
  const figure = (n) => h('td', n === undefined ? h('span.soft', 'unknown') : count(n))
  return tableRow(
    { key: it.name, class: shape === 'failing' ? 'failing' : '' },
    [h('span.name', name(it.name, 60)), it.here && h('span.soft', ' (this one)')],
    h('td', state(shape, it.state)),
    h('td', it.role),
    figure(it.clients),
    figure(it.lag),
    h('td', name(it.version ?? '', 40)),
    h(
      'td',
      it.monitor && h('p', monitor(it.monitor)),
      it.problem && h('p', name(it.problem, 400)),
      it.differs && state('warning', `other settings: ${it.differs.join(', ')}`),
    ),
  )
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
