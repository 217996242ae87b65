// Labels and messages for bridges and sinks.
import { count, name } from '../format.js'

/** @import { Answer } from '../api.js' */
/** @typedef {Answer<'/forwards'>['items'][number]} Forward */

/** The kinds that can be stored, as the form names them. @type {Record<string, string>} */
export const forwardKinds = {
  bridge: 'Another broker',
  influxdb: 'InfluxDB',
  postgres: 'PostgreSQL',
  http: 'Webhook',
  prometheus: 'Prometheus',
  publish: 'Another topic',
}

/** @type {Record<string, string>} */
const tasks = {
  bridge: 'exchange messages with the remote broker',
  leaf: 'exchange messages with its cluster',
  influxdb: 'write to InfluxDB',
  postgres: 'write to PostgreSQL',
  http: 'deliver to its webhook',
}

/** @param {number} n */
export const deadLetters = (n) => `${count(n)} dead ${n === 1 ? 'letter' : 'letters'}`

/**
 * What is wrong with a forward that has a problem: "graphs cannot write to InfluxDB". That is true whether the server is
 * unreachable or refuses.
 *
 * @param {Forward} it
 */
export function forwardTrouble(it) {
  if (it.health === 'dead_letters') return `${name(it.name)} has ${deadLetters(it.rejected)}`
  if (it.health !== 'blocked') return `${name(it.name)} has a problem`
  const task = it.destination && tasks[it.kind ?? '']
  return `${name(it.name)} cannot ${task || 'forward messages'}`
}
