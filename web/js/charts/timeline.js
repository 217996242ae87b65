// Converts the API's timeline into slots for the chart in marks.js.
import { maintenance, nothing } from './marks.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/monitor/timeline'>['groups'][number]} Line */

/**
 * The share of failed runs in each step. A run that could not start counts as nothing measured.
 *
 * @param {Pick<Line, 'ok' | 'failed' | 'excluded'> | undefined} line
 * @param {number} steps
 */
export const slotsOf = (line, steps) =>
  Array.from({ length: steps }, (_, i) => {
    const failed = line?.failed?.[i] ?? 0
    const runs = failed + (line?.ok?.[i] ?? 0)
    if (runs) return failed / runs
    return line?.excluded?.[i] ? maintenance : nothing
  })

/**
 * The periods that a chart of runs can show, the shortest first. `every` is the number of steps between two gaps in
 * the band.
 */
export const spans = [
  { label: '20 min', words: '20 minutes', minutes: 20, step: '1m', every: 1 },
  { label: '1 h', words: 'hour', minutes: 60, step: '1m', every: 5 },
  { label: '3 h', words: '3 hours', minutes: 180, step: '5m', every: 3 },
  { label: '6 h', words: '6 hours', minutes: 360, step: '5m', every: 6 },
  { label: '12 h', words: '12 hours', minutes: 720, step: '15m', every: 2 },
  { label: '24 h', words: '24 hours', minutes: 1440, step: '15m', every: 4 },
]

/** @typedef {(typeof spans)[number]} Span */

export const wholeDay = spans[spans.length - 1]

/**
 * The shortest period that holds all results of the last day. Without results it is the whole day.
 *
 * @param {{ from: string, step_ms: number } | undefined} day
 * @param {number[]} values one for each step of the day; -1 if nothing was measured
 * @param {Date} now
 */
export function spanOf(day, values, now) {
  const first = values.findIndex((it) => it !== nothing)
  if (!day || first < 0) return wholeDay
  return spanSince(Date.parse(day.from) + first * day.step_ms, now)
}

/** The shortest period that reaches back to a time, or else the whole day. @param {number} at in ms @param {Date} now */
export const spanSince = (at, now) => spans.find((it) => now.getTime() - at <= it.minutes * 60e3) ?? wholeDay

/** Combines several rows of slots by taking the worst value at each step. @param {number[][]} rows */
export const worst = (rows) =>
  (rows[0] ?? []).map((_, i) => Math.max(...rows.map((row) => row[i] ?? nothing)))
