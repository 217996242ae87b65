import { address, send } from '../api.js'

/** @import { Answer, Problem } from '../api.js' */

/**
 * The result of running a probe at one location. If the run could not be made, `problem` is set instead of `run`.
 *
 * @typedef {{ location: string, run?: Answer<'/monitor/runs/{key}'>, problem?: Problem }} Outcome
 */

const most = 20 // locations

/**
 * Runs a probe once at each of some locations, at the same time.
 *
 * @param {string} probe
 * @param {string[]} locations only the first 20 are used
 * @returns {Promise<Outcome[]>}
 */
export const runNow = (probe, locations) =>
  Promise.all(
    locations.slice(0, most).map(async (location) => {
      try {
        const run = await send('POST', address('/monitor/probes/{probe}/run', { probe, location }))
        return { location: run.location, run }
      } catch (problem) {
        return { location, problem: /** @type {Problem} */ (problem) }
      }
    }),
  )

/** Whether the run succeeded. @param {Outcome} it */
export const works = ({ run }) => run?.class === 'ok'

/** Strips the class and the phase, as in "tls in phase tls: ", from a failure message. @param {string} text */
export const withoutClass = (text) => text.replace(/(^|; )\w+ in phase \w+: /, '$1')
