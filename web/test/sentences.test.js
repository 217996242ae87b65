// Monitor describes failures and rules in sentences, with the labels of Now, and gives each cause once.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { userAdder } from './users.js'
import { freePort, Program, until } from './program.js'

test('sentences in Monitor', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const ask = asker(page)
  const add = userAdder(t, program, page)
  /** @param {string} name @param {object} settings */
  const addProbe = (name, settings) =>
    ask('/monitor/stored-probes', 'POST', { name, interval: '1s', ...settings })
  /** @param {string} device @param {string} value @param {string[]} condition */
  const addRule = (device, value, ...condition) =>
    until(`${device} has a rule`, () =>
      program.ctl('device', 'watch', device, '--value', value, '--interval', '1s', ...condition),
    )

  const web = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .end('HTTP/1.1 400 Bad Request\r\n\r\n'),
  )
  const port = await freePort()
  await once(web.listen(port, '127.0.0.1'), 'listening')
  t.after(() => web.close())
  await addProbe('secure', { target: `mqtts://127.0.0.1:${port}` })
  await addProbe('closed', { target: `mqtt://127.0.0.1:${await freePort()}` })
  await addProbe('upgrade', { target: `ws://127.0.0.1:${port}` })

  const gateway = await add('zigbee', 'zigbee2mqtt')
  const reports = { 'Front door': { contact: false }, Sink: { water_leak: false, battery: 9 } }
  const list = Object.keys(reports).map((name) => ({ friendly_name: name, definition: {} }))
  gateway.publish('zigbee2mqtt/bridge/devices', JSON.stringify(list), true)
  for (const [name, report] of Object.entries(reports))
    gateway.publish(`zigbee2mqtt/${name}`, JSON.stringify(report))
  const hub = await add('hub', 'app')
  for (const name of ['Shed', 'Garage']) {
    const config = {
      name: `${name}_door_state_simple`,
      device_class: 'door',
      state_topic: `hub/${name}`,
      unique_id: name,
      device: { identifiers: [name], name },
    }
    hub.publish(`homeassistant/binary_sensor/${name}/config`, JSON.stringify(config), true)
    hub.publish(`hub/${name}`, 'OFF')
  }
  const boiler = await add('boiler', 'shelly')
  boiler.publish('shellies/boiler/status/switch:0', JSON.stringify({ id: 0, output: true, apower: 60 }))
  await addRule('Front door', 'contact', '--is', 'false')
  await addRule('Sink', 'water_leak', '--is', 'true')
  await addRule('Shed', 'Shed_door_state_simple', '--is', 'on')
  await addRule('boiler', 'apower', '--above', '2000', '--for', '5m')
  await addRule('boiler', 'apower', '--silent', '1h')
  await addRule('boiler', 'apower', '--below', '5', '--filter', 'shellies/+/status/switch:0')
  await program.ctl('device', 'watch', '--all', 'batteries', '--interval', '1s')
  await program.ctl('device', 'watch', 'zigbee', '--all', 'detectors')
  await addProbe('Shed in use', {
    kind: 'value',
    subscribe: 'shed/meter',
    field: ['active_power'],
    above: '3',
  })

  await t.test('a failure is named in words', async () => {
    const failures = {
      closed: 'connection failed',
      upgrade: 'refused during the WebSocket upgrade',
      secure: 'TLS handshake failed',
    }
    for (const [probe, words] of Object.entries(failures)) {
      await openView(page, 'probe', `probe=${probe}`)
      await showsAll(page, words)
      assert.doesNotMatch(await textOf(page), / in (phase|tls|tcp|websocket)/)
      await looksRight(page, `sentences-${probe}`)
    }
    await click(page, '.beside tbody a')
    await showsAll(page, 'Phases and packets', 'TLS handshake failed')
  })

  await t.test('an event gives its cause once', async () => {
    await openView(page, 'probe', 'probe=closed')
    await showsAll(page, 'runs failed at')
    const events = await page.$$eval('.events .name', (all) => all.map((it) => it.textContent))
    for (const text of events) assert.equal(text?.match(/connection refused/g)?.length, 1, String(text))
    await showsAll(page, 'The alert “down” fired: connect to')
  })

  await t.test('a manual run does not repeat the cause above it', async () => {
    await click(page, 'button', 'Run now')
    await page.waitForSelector('.ran .reason')
    assert.equal((await page.$$('.reason')).length, 1)
  })

  const door = 'Front door: alert when Contact is open'

  await t.test('rules have the labels of Now', async () => {
    for (const view of ['probes', 'add-probe']) {
      await openView(page, view)
      await showsAll(
        page,
        door,
        'Sink: alert when Leak is wet',
        'Shed: alert when Door is open',
        'boiler: alert when Power is above 2000 for 5 min',
        'boiler: alert when no Power is received for 1 h',
        'shellies/+/status/switch:0: alert when Power is below 5',
        'home: alert when a battery is low',
        'zigbee: alert when a detector reports smoke',
        'Shed in use: alert when Active power is above 3',
      )
      assert.doesNotMatch(await textOf(page), /contact is|water_leak|door_state|apower/)
      await looksRight(page, `sentences-${view}`)
    }
  })

  await t.test('other views have the same words, and the page of a rule has its name', async () => {
    for (const view of ['alerts', 'probes']) {
      await openView(page, view)
      await page.reload()
      await showsAll(page, door)
    }
    await click(page, 'a', door)
    await showsAll(page, door, 'In commands, this rule is named Front door: contact is.')
    await looksRight(page, 'sentences-rule')
    await openView(page, 'device', 'name=Sink')
    await showsAll(page, 'Leak is wet')
  })
})
