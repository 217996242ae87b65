// The waterfall chart of one probe run: a bar for each phase, with the phase's packets below it.
import { h } from '../dom.js'
import { ms, name, plural } from '../format.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Omit<Answer<'/monitor/runs/{key}'>, 'usual_ms'> & { usual_ms?: Record<string, number> }} Run */
/** @typedef {NonNullable<Run['trace']>[number]} Packet */
/**
 * A phase of a run, with times in milliseconds since the run's start. `took` is missing if the phase never ended,
 * `begin` if it was not reached, and `usual` if there is nothing to compare with. If `runs` is true, the phase is
 * still in progress and `took` is its duration so far.
 *
 * @typedef {{ phase: string, begin?: number, took?: number, usual?: number, failed: boolean, runs?: boolean, packets: Packet[] }} Row
 */

const order = [
  'dns',
  'tcp',
  'tls',
  'websocket',
  'connect',
  'subscribe',
  'publish',
  'delivery',
  'response',
  'disconnect',
]
const colors = /** @type {Record<string, string>} */ ({ websocket: 'tls', response: 'delivery' })
const most = 8 // packets of a phase

/** The token with the colour of a phase. @param {string} phase */
export const colorOf = (phase) => colors[phase] ?? phase

/** Compares phases by their usual order. @param {string} a @param {string} b */
export const byOrder = (a, b) => order.indexOf(a) - order.indexOf(b)

/**
 * The phases of a run in their order, with their packets.
 *
 * @param {Run} run
 * @param {number} [elapsed] time since the start of a run that is in progress
 * @returns {Row[]}
 */
export function rowsOf(run, elapsed) {
  const took = run.phases_ms ?? {}
  const begins = run.phase_begins_ms ?? {}
  const usual = run.usual_ms ?? {}
  const trace = run.trace ?? []
  const bad = run.class !== 'ok' && run.phase !== 'total' ? run.phase : undefined
  // A phase that usually follows was not reached if this one failed.
  const missing = bad
    ? Object.keys(usual).filter((phase) => phase !== 'total' && byOrder(phase, bad) > 0)
    : []
  const known = new Set([...Object.keys(took), ...missing, ...(bad ? [bad] : [])])
  known.delete('total')
  const reached = Math.max(
    0,
    ...Object.keys(took).map((phase) => (phase === 'total' ? 0 : begins[phase] + took[phase])),
  )
  const silent = run.class === 'timeout' || run.class === 'limit'
  /** @type {Row[]} */
  const rows = [...known].sort(byOrder).map((phase) => {
    const failed = phase === bad && elapsed === undefined
    if (phase === bad && elapsed !== undefined) {
      const took = Math.max(0, elapsed - reached)
      return { phase, begin: reached, took, usual: usual[phase], failed, runs: true, packets: [] }
    }
    const last = trace.at(-1)?.at_ms ?? reached
    return {
      phase,
      begin: failed ? reached : begins[phase],
      took: failed ? (silent || last <= reached ? undefined : last - reached) : took[phase],
      usual: usual[phase],
      failed,
      packets: [],
    }
  })
  let current = rows.find((row) => row.begin !== undefined)
  const arrival = rows.find((row) => row.begin !== undefined && ['delivery', 'response'].includes(row.phase))
  for (const packet of trace) {
    const [kind] = packet.text.split(' ', 1)
    // Delivery overlaps the publisher's wait for its acknowledgement, so assign packets by type rather than by time.
    const arrives = packet.sent
      ? ['PUBACK', 'PUBREC', 'PUBCOMP'].includes(kind)
      : ['PUBLISH', 'PUBREL'].includes(kind)
    if (arrives && arrival) {
      arrival.packets.push(packet)
      continue
    }
    current = rows.find((row) => row.phase === packet.phase && row.begin !== undefined) ?? current
    current?.packets.push(packet)
  }
  return rows
}

/**
 * Returns the end of the time axis. A phase that took far longer than usual is cut off, so that the other bars stay
 * readable.
 *
 * @param {Row[]} rows
 */
export function endOf(rows) {
  const seen = rows.filter((row) => row.begin !== undefined)
  const end = Math.max(0.01, ...seen.map((row) => (row.begin ?? 0) + (row.took ?? 0)))
  const usual = Math.max(0, ...seen.map((row) => (row.begin ?? 0) + (row.usual ?? 0)))
  const open = seen.some((row) => row.took === undefined)
  if (usual > 0 && end > usual * 4) return usual * 1.6
  return Math.max(end, usual) * (open ? 1.4 : 1.02)
}

/** @param {Run} run @param {number} [elapsed] time since the start of a run that is in progress */
export function waterfall(run, elapsed) {
  const rows = rowsOf(run, elapsed)
  const end = endOf(rows)
  return h(
    'ol.waterfall',
    rows.flatMap((row) => (row.begin === undefined ? [never(row)] : [bar(row, end), ...packets(row, end)])),
  )
}

/** @param {Row} row */
const never = ({ phase }) =>
  h('li.phase.never', { key: phase }, h('b', phase), h('span.soft', 'not reached'), h('span.took'))

/** @param {number} time @param {number} end */
const place = (time, end) => `${Math.min(100, (time / end) * 100).toFixed(3)}%`

/** @param {Row} row @param {number} end */
function bar({ phase, begin = 0, took, usual, failed, runs }, end) {
  const cut = took === undefined || begin + took > end
  return h(
    'li.phase',
    { key: phase, class: failed ? 'failed' : '' },
    h('b', phase),
    h(
      'span.track',
      h('i.length', {
        class: `${colorOf(phase)} ${cut ? 'cut' : ''}`,
        '--from': place(begin, end),
        '--long': place(cut ? end - begin : took, end),
      }),
      usual !== undefined &&
        begin + usual <= end &&
        h('i.usual', { title: `usually ${ms(usual)}`, '--from': place(begin + usual, end) }),
    ),
    h('span.took', took === undefined ? 'no answer' : runs ? `${ms(took)}…` : ms(took)),
  )
}

/**
 * Splits a packet's log line into the packet type and a readable summary. Quoted names, such as topics, are left
 * unchanged.
 *
 * @param {Pick<Packet, 'text' | 'sent' | 'size'>} packet
 */
export function describe({ text, sent, size }) {
  const [, kind, rest] = text.match(/^([A-Z]+)\s*(.*)$/s) ?? []
  if (!kind)
    return text === 'connection closed' ? ['closed', sent ? 'by the probe' : 'by the server'] : ['', text]
  const quote = rest.includes('"') ? rest.indexOf('"') : rest.length
  const start = rest
    .slice(0, quote)
    .replace(/\bq([012])\b/, 'QoS $1')
    .replace(/\br1\b/, 'retained')
    .replace(/\bd1\b/, 'repeated')
    .replace(/\b(r0|d0|m\d+)\b */g, '')
    .replace(/^(\d\S*)/, kind === 'CONNECT' ? 'MQTT $1' : '$1')
  return [
    kind,
    (start + rest.slice(quote).replace(/ "myelin-probe"="[a-z0-9]+"/, '')).trim() || `${size} bytes`,
  ]
}

/** @param {Row} row @param {number} end */
function packets({ phase, packets: all }, end) {
  const shown = all.length > most ? all.slice(0, most - 1) : all
  return [
    ...shown.map((packet, i) => {
      const [kind, rest] = describe(packet)
      return h(
        'li.packet',
        { key: `${phase} ${i}` },
        h(
          'code',
          h('span', packet.sent ? '→ ' : '← ', h('span.unseen', packet.sent ? 'sent ' : 'received ')),
          kind,
        ),
        h(
          'span.track',
          { class: packet.at_ms > end / 2 ? 'late' : '', '--from': place(packet.at_ms, end) },
          h('span.name', { title: name(packet.text, 600) }, name(rest, 200)),
        ),
        h('span.took', `at ${ms(packet.at_ms)}`),
      )
    }),
    all.length > most &&
      h(
        'li.packet',
        { key: `${phase} more` },
        h('span'),
        h('span.soft', `${plural(all.length - shown.length, 'more packet')}`),
      ),
  ]
}
