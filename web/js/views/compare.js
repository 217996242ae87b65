import { h } from '../dom.js'
import { bytes, count, ms, name, plural } from '../format.js'
import { field, onSubmit } from '../parts/controls.js'
import { head, options } from '../parts/head.js'
import { scrolling, tableHead, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Page } from '../view.js' */
/** @typedef {{ job: string, transport: string, guarantee: string, tls: boolean, key_exchange?: string, devices: number, messages: number, sent_bytes: number, received_bytes: number, total_bytes?: number, packets_estimated?: boolean, round_trips: number, median_ms: number, p99_ms: number, lost: number, repeated: number, hours: number, battery_days?: Record<string, number> }} Result */
/** @typedef {{ title: string, of: (it: Result) => number | undefined, show: (value: number) => string }} Measure */

const guarantees = ['at most once', 'at least once', 'exactly once']

export default view({
  title: 'MQTT and HTTP',
  style: true,
  needs: () => ({}),
  draw(_, page) {
    /** @type {Result[] | undefined} */
    const all = page.memory.results
    return [
      head('MQTT and HTTP', {
        lead: 'Compare the cost of the same job over each protocol. The file stays in this browser.',
      }),
      h(
        'form',
        { ariaLabel: 'Results', submit: onSubmit() },
        field(
          'Results file',
          h('input', { type: 'file', change: (/** @type {Event} */ event) => read(event, page) }),
        ),
        !all && h('pre', 'myelin compare --json > result.json'),
        page.memory.problem && h('p', { role: 'alert' }, page.memory.problem),
      ),
      all && charts(all, page),
    ]
  },
})

/** @param {Event} event @param {Page} page */
async function read(event, page) {
  const file = /** @type {HTMLInputElement} */ (event.target).files?.[0]
  if (!file) return
  page.memory.results = page.memory.problem = undefined
  try {
    const results = JSON.parse(text(await file.arrayBuffer())).results
    if (!results.length || !results.every(valid)) throw new Error()
    page.memory.results = results
  } catch {
    page.memory.problem = `${name(file.name, 60)} does not contain the output of "myelin compare --json".`
  }
  page.draw()
}

/** Decodes a file as UTF-8, or as the UTF-16 that Windows PowerShell writes. @param {ArrayBuffer} content */
function text(content) {
  const [first, second] = new Uint8Array(content)
  return new TextDecoder(first === 0xff && second === 0xfe ? 'utf-16le' : 'utf-8').decode(content)
}

/** @param {any} it */
const valid = (it) =>
  ['job', 'transport', 'guarantee'].every((key) => typeof it[key] === 'string') &&
  ['messages', 'sent_bytes', 'received_bytes', 'round_trips', 'median_ms', 'p99_ms'].every((key) =>
    Number.isFinite(it[key]),
  )

/** @param {Result} it */
const title = (it) => `${it.job}${it.tls ? '' : ' without TLS'}`

/** @param {Result[]} all @param {Page} page */
function charts(all, page) {
  const jobs = [...new Set(all.map(title))]
  const job = jobs.find((it) => it === page.at.get('job')) ?? jobs[0]
  const results = all.filter((it) => title(it) === job)
  const [{ messages, devices, hours, key_exchange, total_bytes, packets_estimated }] = results
  const radios = [...new Set(results.flatMap((it) => Object.keys(it.battery_days ?? {})))]
  /** @type {Measure[]} */
  const measures = [{ title: 'Bytes', of: (it) => it.sent_bytes + it.received_bytes, show: bytes }]
  if (total_bytes) {
    const title = `With TCP/IP headers${packets_estimated ? ', estimated' : ''}`
    measures.push({ title, of: (it) => it.total_bytes, show: bytes })
  }
  measures.push({ title: 'Round trips', of: (it) => it.round_trips, show: count })
  if (messages) {
    measures.push({ title: 'Median latency', of: (it) => it.median_ms, show: ms })
    measures.push({ title: '99th percentile', of: (it) => it.p99_ms, show: ms })
  }
  for (const radio of radios)
    measures.push({
      title: `Battery, ${radio}`,
      of: (it) => it.battery_days?.[radio],
      show: (n) => plural(n, 'day'),
    })
  return [
    options('Job', job, jobs, (it) => page.choose({ job: it })),
    h(
      'p.soft',
      [
        messages > 0 && plural(messages, 'message'),
        plural(devices, 'device'),
        hours > 0 && `${count(hours)} h`,
        typeof key_exchange === 'string' && `key exchange ${name(key_exchange, 40)}`,
      ]
        .filter(Boolean)
        .join(', '),
    ),
    scrolling(
      job,
      h(
        'table',
        tableHead(['Transport', ...measures.map((it) => it.title)]),
        guarantees.map((guarantee) => rows(guarantee, results, measures)),
      ),
    ),
    radios.length > 0 &&
      h('p.soft', 'Battery life is an estimate; higher is better. For everything else, lower is better.'),
  ]
}

/** @param {string} guarantee @param {Result[]} results @param {Measure[]} measures */
function rows(guarantee, results, measures) {
  const some = results.filter((it) => it.guarantee === guarantee)
  return (
    some.length > 0 &&
    h(
      'tbody',
      { key: guarantee },
      h('tr', h('th', { colSpan: measures.length + 1, scope: 'rowgroup' }, guarantee)),
      some.map((it) =>
        tableRow(
          { key: it.transport },
          h('code.name', name(it.transport, 40)),
          measures.map((measure) => {
            const value = measure.of(it)
            const most = Math.max(...results.map((other) => measure.of(other) ?? 0))
            return h(
              'td',
              { key: measure.title },
              value !== undefined && [
                measure.show(value),
                h('div.bar', { '--share': most > 0 ? value / most : 0 }),
              ],
            )
          }),
        ),
      ),
    )
  )
}
