import { clock, day } from '../format.js'

/**
 * The time axis of a sheet, and a function for each chart that formats its value at a step.
 *
 * @typedef {object} SheetData
 * @property {number} from start of the axis of time, in milliseconds
 * @property {number} step length of a step
 * @property {number} steps
 * @property {{ name: string, now?: string, read: (step: number) => string }[]} rows now: shown without a pointer
 */

/**
 * A stack of charts that share one time axis. The pointer or the arrow keys select a moment, and each chart's value
 * appears in its element of the class "value". Dragging fires a "zoom" event with the selected period. Clicking fires
 * a "pick" event with the row and the step.
 */
class Sheet extends HTMLElement {
  #cursor = document.createElement('div')
  #label = document.createElement('span')
  #spoken = document.createElement('output')
  /** @type {SheetData | undefined} */
  #data
  /** @type {number | undefined} */
  #at
  /** @type {number | undefined} */
  #begin

  get data() {
    return this.#data
  }
  set data(data) {
    this.#data = data
    this.#show()
  }

  connectedCallback() {
    this.role = 'group'
    this.tabIndex = 0
    this.#cursor.className = 'cursor'
    this.#spoken.className = 'unseen'
    this.#cursor.append(this.#label)
    this.append(this.#cursor, this.#spoken)
    for (const type of [
      'pointermove',
      'pointerdown',
      'pointerup',
      'pointerleave',
      'pointercancel',
      'keydown',
      'blur',
    ])
      this.addEventListener(type, this)
    this.#show()
  }

  /** @param {Event} event */
  handleEvent(event) {
    if (event instanceof KeyboardEvent) return this.#key(event)
    if (!(event instanceof PointerEvent)) return this.#point(undefined)
    if (event.type === 'pointerleave' || event.type === 'pointercancel') {
      this.#begin = undefined
      return this.#point(undefined)
    }
    const share = this.#share(event.clientX)
    if (event.type === 'pointerdown' && event.button === 0) this.#begin = share
    if (event.type === 'pointerup') this.#end(event, share)
    this.#point(share)
  }

  /** Where a point is on the axis, from 0 to 1. @param {number} x */
  #share(x) {
    const area = this.querySelector('.plot')?.getBoundingClientRect()
    if (!area?.width) return undefined
    const share = (x - area.left) / area.width
    return share < 0 || share > 1 ? undefined : share
  }

  /** @param {PointerEvent} event @param {number | undefined} share */
  #end(event, share) {
    const begin = this.#begin
    this.#begin = undefined
    if (begin === undefined || share === undefined || !this.#data) return
    const { from, step, steps } = this.#data
    const [first, last] = [Math.min(begin, share), Math.max(begin, share)].map((at) => Math.floor(at * steps))
    if (Math.abs(share - begin) > 0.01 && last > first) {
      const detail = { from: from + first * step, to: from + (last + 1) * step }
      this.dispatchEvent(new CustomEvent('zoom', { detail }))
      return
    }
    const row = /** @type {Element} */ (event.target).closest('.plot')
    const index = row ? [...this.querySelectorAll('.plot')].indexOf(row) : -1
    if (index >= 0)
      this.dispatchEvent(
        new CustomEvent('pick', { detail: { row: index, step: Math.min(first, steps - 1) } }),
      )
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key]
    if (!direction || !this.#data) return
    event.preventDefault()
    const { steps, rows } = this.#data
    const now = this.#at ?? (direction < 0 ? steps : -1)
    const at = Math.min(steps - 1, Math.max(0, now + direction))
    this.#point((at + 0.5) / steps)
    this.#spoken.textContent = `${this.#label.textContent}: ${rows.map((row) => `${row.name} ${row.read(at)}`).join(', ')}`
  }

  /** @param {number | undefined} share */
  #point(share) {
    const steps = this.#data?.steps ?? 0
    this.#at = share === undefined ? undefined : Math.min(steps - 1, Math.floor(share * steps))
    this.#show(share)
  }

  /** @param {number} [share] */
  #show(share) {
    if (!this.#data || !this.isConnected) return
    const { from, step, steps, rows } = this.#data
    const at = this.#at
    this.querySelectorAll('.value').forEach((value, i) => {
      value.textContent = (at === undefined ? rows[i]?.now : rows[i]?.read(at)) ?? ''
    })
    this.classList.toggle('pointed', at !== undefined)
    if (at === undefined) return
    const area = this.querySelector('.plot')?.getBoundingClientRect()
    if (!area) return
    const left = area.left - this.getBoundingClientRect().left
    const place = (/** @type {number} */ part) => `${left + part * area.width}px`
    const ends = this.#begin !== undefined && share !== undefined ? [this.#begin, share] : [0]
    const [low, high] = [Math.min(...ends), Math.max(...ends)]
    const dragged = high - low > 0.01
    this.#cursor.classList.toggle('range', dragged)
    this.#cursor.style.left = dragged ? place(low) : place((at + 0.5) / steps)
    this.#cursor.style.width = dragged ? `${(high - low) * area.width}px` : ''
    const date = new Date(from + at * step)
    this.#label.textContent = steps * step > 36 * 3600e3 ? `${day(date)} ${clock(date)}` : clock(date)
  }
}

customElements.define('m-sheet', Sheet)
