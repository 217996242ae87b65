import { Chart } from './canvas.js'

/**
 * A chart over time that can be read at one moment, by pointing at it or with the arrow keys.
 *
 * @template {{ from: number, to: number, read?: (moment: number | undefined) => void }} T from and to are the ends of the
 *   axis in milliseconds; read is called when the moment changes
 * @extends {Chart<T>}
 */
export class Pointed extends Chart {
  /** @type {number | undefined} the time under the pointer */
  moment
  gutter = 0 // for the scale, left of the axis

  connectedCallback() {
    super.connectedCallback()
    this.tabIndex = 0
    this.addEventListener('pointermove', this.#point)
    this.addEventListener('pointerleave', this.#leave)
    this.addEventListener('blur', this.#leave)
    this.addEventListener('keydown', this.#key)
  }

  #leave = () => this.#choose(undefined)

  /** @param {PointerEvent} event */
  #point = (event) => {
    if (!this.data) return
    const { from, to } = this.data
    const share = (event.offsetX - this.gutter) / (this.clientWidth - this.gutter)
    this.#choose(from + Math.max(0, share) * (to - from))
  }

  /** @param {KeyboardEvent} event */
  #key = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key]
    if (!step || !this.data) return
    event.preventDefault()
    const { from, to } = this.data
    this.#choose(Math.min(to, Math.max(from, (this.moment ?? to) + (step * (to - from)) / 60)))
  }

  /** @param {number | undefined} moment */
  #choose(moment) {
    this.moment = moment
    this.paint()
    this.data?.read?.(moment)
  }
}
