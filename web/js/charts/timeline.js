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

/** Combines several rows of slots by taking the worst value at each step. @param {number[][]} rows */
export const worst = (rows) =>
  (rows[0] ?? []).map((_, i) => Math.max(...rows.map((row) => row[i] ?? nothing)))
