// The page hides no trouble, even if the broker has no monitor.
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program } from './program.js'

test('a broker without a monitor', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'myelin-web-'))
  t.after(() => rm(folder, { recursive: true }))
  const [config, passwords] = [join(folder, 'myelin.yaml'), join(folder, 'passwords')]
  const port = await freePort()
  /** @param {number[]} ports */
  const configure = (...ports) =>
    writeFile(
      config,
      JSON.stringify({
        listeners: ports.map((it) => `tcp://127.0.0.1:${it}`),
        authentication: { methods: ['password_file'], password_file: passwords },
      }),
    )
  await writeFile(passwords, '# no users\n', { mode: 0o600 })
  await configure(port)
  const program = await Program.start(undefined, ['--config', config])
  const page = await visit(t, program)
  await showsAll(page, 'Your broker is ready.')

  await t.test('shows the first device with a wrong password', async () => {
    await assert.rejects(connect(port, 'plug', { user: '<b>lamp', password: 'wrong' }))
    await showsAll(page, 'plug was refused at', 'Wrong user name or password.')
    await openView(page, 'devices')
    await showsAll(page, 'No device has connected yet.', `tcp://127.0.0.1:${port}`)
    await openView(page, 'device', 'id=plug')
    await showsAll(page, 'Offline, no session', 'Refused: ')
    await looksRight(page, 'refused')
  })

  await t.test('shows a rejected reload, and the listener that it could not open', async () => {
    await openView(page, 'now')
    await configure(port, program.http)
    program.reload()
    await showsAll(
      page,
      'The broker needs attention.',
      'The new configuration was rejected',
      `127.0.0.1:${program.http}`,
      `listens only on tcp://127.0.0.1:${port}.`,
    )
    await looksRight(page, 'rejected')
    await configure(port)
    program.reload()
    await page.waitForFunction(() => !document.querySelector('.problem'))
  })

  await t.test('tests an address', async () => {
    await openView(page, 'probes')
    await click(page, 'a', 'Test an address now')
    await page.locator('input[name=target]').fill(`mqtt://127.0.0.1:${port}`)
    await click(page, 'button', 'Test')
    await showsAll(page, 'in connect', 'CONNACK')
  })
})

test('a broker that probes itself', async (t) => {
  const program = await Program.start(
    (port) => `probes: [{name: broker, target: "mqtt://127.0.0.1:${port}"}]\n`,
    [],
    'rules: [{name: secrets, deny: publish, topics: secret/#}, {allow: both, topics: ["#"], qos: 1}]\n',
  )
  const page = await visit(t, program)

  await t.test('shows its probes in the topology only if asked', async (t) => {
    await openView(page, 'topology')
    await asker(page)('/monitor/probes/broker/run', 'POST')
    const heater = await connect(program.mqtt, 'heater')
    t.after(() => heater.end())
    heater.publish('warmth', '21')
    await showsAll(page, 'warmth')
    assert.doesNotMatch(await textOf(page), /myelin-probe/)
    await looksRight(page, 'topology')
    await click(page, 'label', 'Show Myelin’s own clients')
    await showsAll(page, 'warmth', 'myelin-probe')
  })

  await t.test('has all views and the conditions of rules within reach on a phone', async () => {
    await openView(page, 'access')
    await looksRight(page, 'access')
    await page.setViewport({ width: 360, height: 700 })
    const hidden = await page.$$eval('.rail li a', (all) =>
      all
        .filter((it) => {
          const { x, y, width, height } = it.getBoundingClientRect()
          return !it.contains(document.elementFromPoint(x + width / 2, y + height / 2))
        })
        .map((it) => it.textContent),
    )
    assert.deepEqual(hidden, [])
    await showsAll(page, 'QoS at most 1', 'rules.yaml:1')
  })
})
