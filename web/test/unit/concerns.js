import { concerns, dismiss, showDismissed } from '../../js/concerns.js'
import { probeTitle } from '../../js/parts/probe-name.js'
import { equal } from './equal.js'

const now = new Date('2026-12-20T12:00:00Z')
/** @param {number} seconds */
const ago = (seconds) => new Date(now.getTime() - seconds * 1000).toISOString()

/** @param {string} user @param {string} text */
const stranger = (user, text = 'Wrong user name or password', attention = true) => ({
  user,
  host: '192.0.2.1',
  attention,
  problem: { text },
})

/** The keys of the rows. @param {any} answers */
const rows = (answers) => concerns(answers, now).shown.map((it) => it.key)
/** @param {object[]} strangers */
const refusals = (...strangers) => rows({ devices: { strangers } }).length

export default {
  'refusals share a row if they have one reason, also those of devices'() {
    equal(refusals(stranger('lamp', 'Banned', false)), 0)
    equal(refusals(stranger('lamp'), stranger('heater')), 1)
    equal(refusals(stranger('lamp'), stranger('heater', 'Banned')), 2)
    const causes = [{ attention: 'refused', count: 1, names: ['pump'], first: stranger('pump') }]
    equal(rows({ devices: { causes, strangers: [stranger('lamp')] } }).length, 1)
  },
  'a node that is down has a row, which is red without a leader'() {
    /** @param {string[]} states of the leader, and of the others */
    const urgencies = (...states) => {
      const items = states.map((state, i) => ({ name: `n${i}`, state, role: i ? 'follower' : 'leader' }))
      return concerns(/** @type {any} */ ({ nodes: { items } }), now).shown.map((it) => it.urgency)
    }
    equal(urgencies('ready', 'draining', 'drained'), [])
    equal(urgencies('ready', 'ready', 'unreachable'), ['warning'])
    equal(urgencies('unreachable', 'ready', 'ready'), ['critical'])
    equal(urgencies('ready', 'not ready', 'unreachable'), ['critical'])
  },
  'a ready node with a problem has a row'() {
    const items = [
      { name: 'n0', state: 'ready', role: 'leader' },
      { name: 'n1', state: 'ready', role: 'follower', problem: 'its clock is 2h0m0s behind the other nodes' },
    ]
    const { shown } = concerns(/** @type {any} */ ({ nodes: { items } }), now)
    equal(shown.length, 1)
    equal(shown[0].urgency, 'warning')
  },
  'devices that said goodbye together may just sleep'() {
    equal(rows({ devices: { outage: { count: 20, cause: 'disconnected' } } }), [])
    equal(rows({ devices: { outage: { count: 20, cause: 'keep alive timeout' } } }), ['outage'])
  },
  'a dismissed row returns with another client, and after a week'() {
    /** @type {any} */
    const answers = { devices: { strangers: [stranger('lamp')] } }
    try {
      dismiss(concerns(answers, now).shown[0], now)
      equal(rows(answers), [])
      equal(refusals(stranger('lamp'), stranger('heater')), 1)
      showDismissed()
      dismiss(concerns(answers, now).shown[0], new Date(ago(8 * 86_400)))
      equal(rows(answers).length, 1)
    } finally {
      showDismissed()
    }
  },
  'a dismissed group returns with a later device, but not when one recovers'() {
    /** @param {string} attention @param {number} count @param {number} age @returns {any} */
    const group = (attention, count, age) => ({
      devices: { causes: [{ attention, count, newest: ago(age), names: ['a', 'b', 'c'], first: {} }] },
    })
    /** @param {string} users @returns {any} */
    const refused = (users) => ({ devices: { strangers: [...users].map((it) => stranger(it)) } })
    try {
      for (const [before, same, later] of [
        [group('denied', 5, 60), group('denied', 5, 60), group('denied', 5, 1)],
        [group('refused', 5, 60), group('refused', 5, 30), group('refused', 6, 1)],
        [group('denied', 9, 60), group('denied', 8, 90), group('denied', 8, -1)],
        [group('unstable', 4, 60), group('unstable', 3, 60), group('unstable', 3, -1)],
        [refused('uvwxy'), refused('uvwx'), refused('uvwz')],
        [refused('abcd'), refused('dcba'), refused('abce')],
      ]) {
        dismiss(concerns(before, now).shown[0], now)
        equal([rows(same).length, rows(later).length], [0, 1])
      }
    } finally {
      showDismissed()
    }
  },
  'a probe shares the row of its device, unless it cannot listen'() {
    const devices = {
      causes: [{ attention: 'alert', count: 1, probes: ['pumps'], first: { id: 'user:pump' } }],
    }
    /** @param {string} phase */
    const failingIn = (phase) =>
      rows({ devices, problems: { items: [{ probe: 'pumps', state: 'failing', phase }] } })
    equal(failingIn('response'), ['alert user:pump'])
    equal(failingIn('connect'), ['alert user:pump', 'probe pumps'])
  },
  'a forward shares a row with its probe'() {
    /** @type {any} */
    const graphs = {
      name: 'graphs',
      kind: 'influxdb',
      state: 'waiting',
      health: 'blocked',
      destination: 'db:8086',
      problem: 'refused',
      backlog: 1,
    }
    const problems = { items: [{ probe: 'forward graphs', state: 'failing' }] }
    equal(rows({ forwards: { items: [graphs] }, problems }), ['fault graphs cannot write to InfluxDB'])
  },
  'the probe of a listener is called by its port'() {
    const listeners = ['tcp://[::]:1883', 'tls://:8883', 'wss://10.0.0.1:443/mqtt', 'unix:///run/mqtt']
    equal(
      listeners.map((it) => probeTitle(`round trip by ${it}`)),
      [
        'Port 1883',
        'Port 8883, TLS',
        'Port 443 on 10.0.0.1, WebSocket with TLS',
        'round trip by unix:///run/mqtt',
      ],
    )
  },
}
