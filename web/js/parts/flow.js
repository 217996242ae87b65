// A Sankey diagram of publishers, topics and subscribers. The width of a band is proportional to its traffic.
import { h, svg } from '../dom.js'
import { brief, bytes, name, plural, rate, shortName } from '../format.js'
import { fitted } from './fitted.js'
import { shape } from './state.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/flows'>} Flows */
/** @typedef {Flows['topics'][number]} Row */
/** @typedef {Flows['published'][number]} Band */
/** @typedef {'publishers' | 'topics' | 'subscribers'} Column */
/** @typedef {Row & { column: Column, index: number, x: number, y: number, wide: number, tall: number }} Box */

/**
 * @typedef {object} Options
 * @property {number} width in pixels
 * @property {'messages' | 'bytes'} by what the width of a band stands for
 * @property {string | undefined} traced the row under the pointer
 * @property {(row: string | undefined) => void} trace
 * @property {(column: Column, row: Row) => { href: string, title: string } | undefined} open where a row leads
 * @property {(column: Column, row: Row) => string} label what a row is called
 */

/** @type {Column[]} */
const columns = ['publishers', 'topics', 'subscribers']
const headings = ['Publishers', 'Topics', 'Subscribers']
const narrow = 620 // pixels below which there is no room for columns
const widest = 88 // pixels of the largest row
const gap = 12

/** @param {Flows} flows @param {Options} options */
export const flow = (flows, options) =>
  options.width < narrow ? list(flows, options) : picture(flows, options)

/** @param {Band} band @param {Options} options */
const size = (band, { by }) => (by === 'bytes' ? band.bytes : band.rate) + band.lost

/** @param {number} value @param {Options} options */
const speed = (value, { by }) => (by === 'bytes' ? `${bytes(value)}/s` : rate(value))

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((all, n) => all + n, 0)

/** @param {Flows} flows @param {Options} options */
function picture(flows, options) {
  const { width } = options
  const side = Math.min(320, width * 0.24)
  const middle = Math.min(420, width * 0.3)
  const places = [
    { x: 0, wide: side },
    { x: (width - middle) / 2, wide: middle },
    { x: width - side, wide: side },
  ]
  /**
   * The total of a row's incoming bands or of its outgoing bands, whichever is larger.
   *
   * @param {number} c column
   * @param {number} i row
   * @param {(band: Band) => number} measure
   */
  const through = (c, i, measure) => {
    const between = [[], flows.published, flows.delivered, []]
    const into = between[c].filter((band) => band.to === i)
    const out = between[c + 1].filter((band) => band.from === i)
    return Math.max(sum(into.map(measure)), sum(out.map(measure)))
  }
  /** @param {Band} band */
  const amount = (band) => size(band, options)
  const most = Math.max(
    1e-9,
    ...columns.flatMap((name, c) => flows[name].map((_, i) => through(c, i, amount))),
  )
  /** @param {Band} band */
  const thick = (band) => Math.max(1.5, (amount(band) / most) * widest)

  // A row is as tall as its text needs, or as all that flows through one of its sides.
  const boxes = columns.map((column, c) => {
    let y = 0
    return flows[column].map((row, index) => {
      const tall = Math.max(row.lost > 0 ? 68 : 48, through(c, index, thick) + gap)
      const box = { ...row, column, index, ...places[c], y, tall }
      y += tall + gap
      return box
    })
  })
  const height = Math.max(48, ...boxes.map((all) => sum(all.map(({ tall }) => tall + gap)) - gap))
  for (const all of boxes) {
    const spare = (height - sum(all.map(({ tall }) => tall + gap)) + gap) / Math.max(1, all.length)
    all.forEach((box, i) => (box.y += spare * (i + 0.5)))
  }

  return h(
    'div.flow',
    { key: 'picture' },
    h(
      'div.headings.soft',
      places.map(({ x, wide }, c) => h('h2', { '--x': `${x}px`, '--wide': `${wide}px` }, headings[c])),
    ),
    h(
      'div.picture',
      { '--height': `${height}px` },
      svg(
        'svg',
        { viewBox: `0 0 ${width} ${height}`, 'aria-hidden': 'true' },
        bands(boxes[0], boxes[1], flows.published, thick, options),
        bands(boxes[1], boxes[2], flows.delivered, thick, options),
      ),
      boxes.flat().map((box) => node(box, options)),
    ),
  )
}

/** @param {Column} column @param {number} index */
const idOf = (column, index) => `${column} ${index}`

/**
 * Draws the bands between two columns. A row's bands are ordered by their other end, to reduce crossings.
 *
 * @param {Box[]} left
 * @param {Box[]} right
 * @param {Band[]} all
 * @param {(band: Band) => number} thick
 * @param {Options} options
 */
function bands(left, right, all, thick, { traced }) {
  /** @param {Box[]} boxes @param {'from' | 'to'} end @param {'from' | 'to'} other */
  const spots = (boxes, end, other) => {
    /** @type {Map<Band, number>} */
    const found = new Map()
    boxes.forEach((box, i) => {
      const own = all.filter((band) => band[end] === i).toSorted((a, b) => a[other] - b[other])
      let y = box.y + (box.tall - sum(own.map(thick))) / 2
      for (const band of own) {
        found.set(band, y + thick(band) / 2)
        y += thick(band)
      }
    })
    return found
  }
  const leaves = spots(left, 'from', 'to')
  const arrives = spots(right, 'to', 'from')
  return all.map((band) => {
    const [from, to] = [left[band.from], right[band.to]]
    const [x0, x1] = [from.x + from.wide, to.x]
    const [y0, y1] = [leaves.get(band), arrives.get(band)]
    const bend = (x1 - x0) / 2
    const lit = traced === idOf(from.column, from.index) || traced === idOf(to.column, to.index)
    return svg('path', {
      key: `${from.column} ${band.from} ${band.to}`,
      class: `band ${band.lost > 0 ? 'lossy' : ''} ${lit ? 'traced' : ''}`,
      d: `M${x0} ${y0}C${x0 + bend} ${y0} ${x1 - bend} ${y1} ${x1} ${y1}`,
      'stroke-width': thick(band),
    })
  })
}

/** @param {Box} box @param {Options} options */
function node(box, options) {
  const id = idOf(box.column, box.index)
  const to = options.open(box.column, box)
  return h(
    to ? 'a.node' : 'div.node',
    {
      key: `${box.column} ${box.name}`,
      href: to?.href,
      title: to ? `${name(box.name || 'others', 500)}\n${to.title}` : undefined,
      class: `${box.column} ${box.lost > 0 ? 'lossy' : ''} ${box.name ? '' : 'others'}`,
      '--x': `${box.x}px`,
      '--y': `${box.y}px`,
      '--wide': `${box.wide}px`,
      '--tall': `${box.tall}px`,
      pointerenter: () => options.trace(id),
      pointerleave: () => options.trace(undefined),
      focus: () => options.trace(id),
      blur: () => options.trace(undefined),
    },
    h('code.name', fitted(name(options.label(box.column, box)))),
    h('small', about(box.column, box, options)),
    loss(box.column, box),
  )
}

/**
 * The caption of a row: its number of clients or topics, and its rates.
 *
 * @param {Column} column
 * @param {Row} row
 * @param {Options} options
 */
function about(column, row, options) {
  const [into, out] = options.by === 'bytes' ? [row.bytes_in, row.bytes_out] : [row.rate_in, row.rate_out]
  const what = column === 'topics' ? 'topic' : 'client'
  const members =
    row.members > 1 &&
    (row.members < 1000
      ? plural(row.members, what)
      : `${row.about ? 'about ' : ''}${brief(row.members)} ${what}s`)
  const rates = { publishers: [out], topics: [into, out], subscribers: [into] }[column]
  const flows = rates.map((it) => speed(it, options)).join(' → ')
  return [members, flows].filter(Boolean).join(' · ')
}

/** Shows the percentage of a client's messages that are lost or refused. @param {Column} column @param {Row} row */
function loss(column, row) {
  if (!(row.lost > 0) || column === 'topics') return false
  const all = row.lost + (column === 'publishers' ? row.rate_out : row.rate_in)
  const share = Math.max(1, Math.floor((row.lost / all) * 100))
  return h(
    'small.loss',
    shape('failing'),
    `${share} % ${column === 'publishers' ? 'refused' : 'lost'}`,
    row.waiting > 0 && `, ${brief(row.waiting)} wait`,
  )
}

/**
 * The layout for narrow screens: a list of topics, each with its publishers and subscribers.
 *
 * @param {Flows} flows
 * @param {Options} options
 */
function list(flows, options) {
  /** @param {Band[]} all @param {'from' | 'to'} mine @param {'from' | 'to'} theirs @param {Column} column @param {number} i */
  const side = (all, mine, theirs, column, i) => {
    const found = all
      .filter((band) => band[mine] === i)
      .toSorted((a, b) => size(b, options) - size(a, options))
      .map((band) => flows[column][band[theirs]])
    return (
      found.length > 0 &&
      h(
        'p.side',
        h('small.soft', column === 'publishers' ? 'from' : 'to'),
        found.slice(0, 4).map((row) => {
          const to = options.open(column, row)
          return h(
            to ? 'a.mono.name' : 'span.mono.name',
            { key: row.name, href: to?.href, class: row.lost > 0 ? 'fail' : '' },
            row.lost > 0 && shape('failing'),
            shortName(options.label(column, row), 80),
          )
        }),
        found.length > 4 && h('small.soft', `and ${found.length - 4} more`),
      )
    )
  }
  return h(
    'ol.flow.list',
    { key: 'list' },
    flows.topics.map((row, i) => {
      const to = options.open('topics', row)
      return h(
        'li',
        { key: row.name },
        h(
          'p.topic',
          h(
            to ? 'a.mono.name' : 'span.mono.name',
            { href: to?.href },
            name(options.label('topics', row), 80),
          ),
          h('small.soft', about('topics', row, options)),
        ),
        side(flows.published, 'to', 'from', 'publishers', i),
        side(flows.delivered, 'from', 'to', 'subscribers', i),
      )
    }),
  )
}
