// A home of 32 devices, with the topics and payloads of Tasmota, Shelly, ESPHome, zigbee2mqtt and Home Assistant.
import assert from 'node:assert/strict'
import { connect } from './mqtt.js'
import { until } from './program.js'

/** @import { asker } from './browser.js' */

export const assistantID = '5Kq0Yx3nT7bWm2LpR9cVdE'

const plugs = ['freezer', 'dishwasher', 'dryer', 'TV', 'washer']
const relays = [
  'boiler',
  'garden-pump',
  'porch-light',
  'shellyplus1pm-a8032ab12345',
  'shellyplus1pm-a8032ab12399',
]
const nodes = ['attic', 'bedroom', 'cellar', 'greenhouse', 'office', 'shed', 'soil']
const sleepers = ['compost', 'mailbox', 'pond']

const exposes = Object.entries({ battery: '%', temperature: '°C', humidity: '%', pressure: 'hPa' }).map(
  ([property, unit]) => ({ property, unit }),
)
const door = { vendor: 'Aqara', model: 'MCCGQ11LM', exposes }
const climate = { vendor: 'Aqara', model: 'WSDCGQ11LM', exposes }
const bulb = { vendor: 'IKEA', model: 'LED1836G9' }

/** The definition and the report of each device. @type {Record<string, [object | null, object]>} */
const zigbee = {
  'Back door': [door, { battery: 91, contact: false, device_temperature: 21, voltage: 3025 }],
  'Front door': [door, { battery: 100, contact: true, device_temperature: 19, voltage: 3045 }],
  bath: [climate, { battery: 8, humidity: 71, pressure: 1003, temperature: 23.5 }],
  kitchen: [climate, { battery: 77, humidity: 48, pressure: 1003, temperature: 21.2 }],
  lounge: [climate, { battery: 64, humidity: 44, pressure: 1002, temperature: 20.8 }],
  'Desk lamp': [bulb, { brightness: 180, state: 'ON' }],
  'Hall lamp': [bulb, { brightness: 254, state: 'OFF' }],
  leak: [null, { battery: 95, water_leak: false }],
  stairs: [null, { battery: 82, illuminance: 12, occupancy: true }],
}

export class Home {
  /** @type {Record<string, Awaited<ReturnType<typeof connect>>>} */
  clients = {}

  /** @param {number} port without TLS, of a broker from `init` @param {ReturnType<typeof asker>} ask */
  constructor(port, ask) {
    this.port = port
    this.ask = ask
  }

  /** @param {string} user @param {string} kind */
  async #add(user, kind, id = user) {
    const { password } = await this.ask('/access/users', 'POST', { user, kind, plain: true })
    this.clients[user] = await connect(this.port, id, { user, password })
    return this.clients[user]
  }

  async start() {
    const assistant = await this.#add('hass', 'home-assistant', assistantID)
    await assistant.subscribe('#')
    assistant.publish('homeassistant/status', 'online', true)
    await this.#add('node-red', 'app')
    for (const name of plugs) await this.#add(name, 'tasmota')
    for (const name of relays) await this.#add(name, 'shelly')
    for (const name of [...nodes, ...sleepers]) await this.#add(name, 'esphome')
    const gateway = await this.#add('zigbee', 'zigbee2mqtt')
    const list = Object.entries(zigbee).map(([name, [definition]]) => ({ friendly_name: name, definition }))
    gateway.publish('zigbee2mqtt/bridge/devices', JSON.stringify(list), true)
    for (const name of Object.keys(zigbee))
      gateway.publish(`zigbee2mqtt/${name}/availability`, 'online', true)
    this.report()
    for (const name of sleepers) await this.clients[name].end()
  }

  /** The connected ESPHome nodes send their discovery messages. */
  discoverNodes() {
    for (const name of nodes) {
      const config = {
        name: 'Temperature',
        stat_t: `${name}/sensor/temperature/state`,
        unit_of_meas: '°C',
        dev: { ids: name, name },
      }
      this.clients[name].publish(
        `homeassistant/sensor/${name}/temperature/config`,
        JSON.stringify(config),
        true,
      )
    }
  }

  /** Each connected device sends its values. */
  report() {
    /** @param {string} user @param {string} topic @param {unknown} value */
    const send = (user, topic, value) =>
      this.clients[user].socket.writable &&
      this.clients[user].publish(topic, typeof value === 'string' ? value : JSON.stringify(value))
    plugs.forEach((name, i) => {
      const ENERGY = {
        Total: 311.5,
        Today: (i + 3) / 10,
        ApparentPower: 48,
        Factor: 0.9,
        Power: 40 + 37 * i,
        Voltage: 230,
      }
      send(name, `tele/${name}/STATE`, { Heap: 25, POWER: 'ON', Wifi: { RSSI: 70 } })
      send(name, `tele/${name}/SENSOR`, { Time: '2026-12-20T08:00:00', ENERGY })
    })
    relays.forEach((name, i) => {
      const aenergy = { total: 12.5 + 40 * i, by_minute: [1, 2, 3] }
      send(name, `shellies/${name}/status/switch:0`, { id: 0, output: i > 0, apower: 60 * i, aenergy })
    })
    for (const [i, name] of [...nodes, ...sleepers].entries()) {
      send(name, `${name}/sensor/temperature/state`, 19.5 - i)
      send(name, `${name}/debug`, '\x1b[0;36m[D][sensor:094]: Sending state\x1b[0m')
    }
    for (const [name, [, report]] of Object.entries(zigbee)) send('zigbee', `zigbee2mqtt/${name}`, report)
    send('hass', 'zigbee2mqtt/Desk lamp/set', { brightness: 180 })
  }

  /** Asks for the alert of a device, and cuts its connection. @param {string} user */
  async unplug(user) {
    await this.ask('/monitor/stored-probes/device', 'POST', { user, silent: '1s', interval: '1s' })
    this.clients[user].socket.destroy()
    await until(`${user} is missed`, async () => (await this.ask(`/devices/${user}`)).attention)
  }

  /** One device is gone, one has an old password, and one sends to a topic that it may not use. */
  async breakThree() {
    await this.unplug('freezer')
    await this.clients.boiler.end()
    for (let i = 0; i < 3; i++)
      await assert.rejects(connect(this.port, 'boiler', { user: 'boiler', password: 'old' }))
    this.clients.greenhouse.publish('garden/valve', 'open')
  }

  stop() {
    for (const it of Object.values(this.clients)) it.socket.destroy()
  }
}
