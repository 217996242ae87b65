// Labels and messages for bridges and sinks.
import { name } from '../format.js'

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
const servers = {
  bridge: 'the remote broker',
  leaf: 'its cluster',
  influxdb: 'InfluxDB',
  postgres: 'PostgreSQL',
  http: 'its webhook',
}

/** What is wrong with a forward that has a problem: "graphs cannot reach InfluxDB". @param {Forward} it */
export function forwardTrouble(it) {
  if (it.state === 'up') return `${name(it.name)} has a problem`
  const server = it.state === 'waiting' && it.destination && servers[it.kind ?? '']
  return `${name(it.name)} ${server ? `cannot reach ${server}` : 'cannot forward messages'}`
}
