import { themeChanged } from '../parts/theme.js'

// The tokens that charts use are registered as colours. Otherwise getComputedStyle would return light-dark().
const colors = ['paper', 'line', 'edge', 'ink', 'ink-2', 'data', 'calm', 'ok', 'warn', 'warn-soft', 'fail']
const phases = ['dns', 'tcp', 'tls', 'connect', 'subscribe', 'publish', 'delivery', 'disconnect']
for (const name of [...colors, ...phases])
  CSS.registerProperty({ name: `--${name}`, syntax: '<color>', inherits: true, initialValue: 'gray' })

/**
 * What a chart draws on.
 *
 * @typedef {object} Surface
 * @property {CanvasRenderingContext2D} pen
 * @property {number} width
 * @property {number} height
 * @property {(name: string) => string} color value of a token of tokens.css
 */

/**
 * A canvas that fills its element. It is drawn again when its data, its size or the theme changes. Its
 * aria-label must say what it shows.
 *
 * @template T
 */
export class Chart extends HTMLElement {
  #canvas = document.createElement('canvas')
  #sizes = new ResizeObserver(() => this.paint())
  /** @type {T | undefined} */
  #data

  get data() {
    return this.#data
  }
  set data(data) {
    this.#data = data
    this.paint()
  }

  connectedCallback() {
    this.role = 'img'
    if (!this.#canvas.isConnected) this.append(this.#canvas)
    this.#sizes.observe(this)
    document.addEventListener(themeChanged, this)
  }

  disconnectedCallback() {
    this.#sizes.disconnect()
    document.removeEventListener(themeChanged, this)
  }

  handleEvent() {
    this.paint()
  }

  paint() {
    const { clientWidth: width, clientHeight: height } = this
    const pen = this.#canvas.getContext('2d')
    if (!this.#data || !width || !height || !pen) return
    const scale = devicePixelRatio
    const style = getComputedStyle(this)
    this.#canvas.width = Math.round(width * scale)
    this.#canvas.height = Math.round(height * scale)
    pen.scale(scale, scale)
    pen.font = `${style.fontSize} ${style.fontFamily}`
    this.draw(this.#data, { pen, width, height, color: (name) => style.getPropertyValue(`--${name}`) })
  }

  /** @param {T} _data @param {Surface} _surface */
  draw(_data, _surface) {}
}

/**
 * Splits values into stretches without gaps, and returns their index ranges as [start, end). A missing value or NaN
 * is a gap.
 *
 * @param {(number | undefined)[]} values
 */
export function parts(values) {
  /** @type {[number, number][]} */
  const all = []
  values.forEach((v, i) => {
    if (!Number.isFinite(v)) return
    const last = all.at(-1)
    if (last?.[1] === i) last[1] = i + 1
    else all.push([i, i + 1])
  })
  return all
}

/** Joins points with straight lines. @param {number[][]} points */
export function path(points) {
  const line = new Path2D()
  for (const [x, y] of points) line.lineTo(x, y)
  return line
}

/** Draws a line, and tints the area below it. @param {Surface} surface @param {string} token @param {number[][]} points */
export function tintedLine({ pen, height, color }, token, points) {
  pen.fillStyle = pen.strokeStyle = color(token)
  pen.lineWidth = 1.5
  pen.lineJoin = 'round'
  const line = path(points)
  pen.stroke(line)
  line.lineTo(points[points.length - 1][0], height)
  line.lineTo(points[0][0], height)
  pen.globalAlpha = 0.12
  pen.fill(line)
  pen.globalAlpha = 1
}
