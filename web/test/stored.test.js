// Adds probes and receivers in Chromium, each after a test, and watches a device.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { asker, click, looksRight, notified, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program, until } from './program.js'

test('stored probes and receivers', async (t) => {
  const program = await Program.start(undefined, ['--identity-enabled', '--monitor-self'])
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {Record<string, string>} values */
  async function fill(values) {
    for (const [name, value] of Object.entries(values)) await page.locator(`[name=${name}]`).fill(value)
  }
  /** @param {string} gone what the page says afterwards */
  async function removeFirst(gone) {
    await click(page, 'button', 'Remove…')
    await click(page, 'dialog button', 'Remove')
    await showsAll(page, gone)
  }

  await t.test('a device that sends one message and leaves has connected, and is watched', async () => {
    await openView(page, 'add')
    await click(page, 'label', 'Another device or program')
    await fill({ user: 'meter' })
    await click(page, '[name=plain]')
    await click(page, 'button', 'Add')
    await showsAll(page, 'Not connected yet.')
    const password = (await textOf(page)).match(/-P (\w+)/)?.[1]
    await assert.rejects(connect(program.mqtt, 'brief', { user: 'meter', password: 'wrong' }))
    await showsAll(page, 'Connection refused')
    await (await connect(program.mqtt, 'brief', { user: 'meter', password })).end()
    await showsAll(page, 'Connected', 'as brief', 'then disconnected')

    await click(page, 'a', 'Open the page for meter')
    await click(page, '#alert')
    await click(page, 'dialog button', 'Cancel')
    await showsAll(page, 'Add a receiver to get notifications.')
    assert.equal((await ask('/monitor/stored-probes')).items[0].device, 'meter')
    assert.equal((await ask('/monitor/probes/device meter/run', 'POST')).class, 'ok')
  })

  await t.test('a receiver is tested, saved and removed', async (t) => {
    /** @type {string[]} */
    const posted = []
    const hook = createServer(async (request, answer) => {
      posted.push(await text(request))
      answer.writeHead(request.url === '/s3cr3t' ? 200 : 404).end()
    })
    const port = await freePort()
    await once(hook.listen(port, '127.0.0.1'), 'listening')
    t.after(() => hook.close().closeAllConnections())

    await click(page, 'a', 'Add a receiver')
    await showsAll(page, 'Until you add a receiver')
    await looksRight(page, 'receivers-empty')
    await fill({ name: '<b>phone', url: `http://127.0.0.1:${port}/wrong` })
    await click(page, 'button', 'Test')
    await notified(page, '404 Not Found')
    await fill({ url: `http://127.0.0.1:${port}/s3cr3t` })
    await click(page, 'button', 'Test')
    await showsAll(page, 'The test message was delivered.')
    assert.match(posted[1], /this is a test/)
    assert.deepEqual((await ask('/monitor/receivers')).items, [])
    await click(page, 'button', 'Save')
    await showsAll(page, `<b>phone ntfy at 127.0.0.1:${port}`, 'Alerts from rule down')
    assert.equal(await page.$eval('input[name=url]', (it) => it.value), '')
    await fill({ kind: 'email' })
    await showsAll(page, 'From')
    await looksRight(page, 'receivers')
    await removeFirst('Until you add a receiver')
  })

  await t.test('the form for probes does not edit the watch of a device', async () => {
    await openView(page, 'add-probe', 'edit=device%20meter')
    await showsAll(page, 'device meter cannot be edited here.')
  })

  await t.test('a probe is tested, saved, replaced and removed', async () => {
    await openView(page, 'probes')
    await click(page, 'a', 'Add a probe')
    await removeFirst('No stored probes yet')
    await fill({ name: 'a/<b>', target: `mqtt://127.0.0.1:${program.mqtt}` })
    await click(page, 'button', 'Test')
    await showsAll(page, 'refused while logging in', 'Save anyway')
    await fill({ target: ' ', interval: '1s' })
    await showsAll(page, 'Run a test before saving.')
    await click(page, 'button', 'Test')
    await showsAll(page, 'succeeded in')
    await looksRight(page, 'add-probe')
    await click(page, 'button', 'Save')
    await showsAll(page, 'a/<b> roundtrip every 1 s at this broker')
    await until('it runs', async () => (await ask('/monitor/runs?probe=a/<b>&class=ok')).items[0])

    await fill({ name: 'a/<b>', kind: 'silence', subscribe: 'sensors/+', silent: '10m' })
    await click(page, 'button', 'Test')
    await click(page, 'button', 'Replace the stored probe')
    await showsAll(page, 'a/<b> silence every', 'sensors/+')
    await removeFirst('No stored probes yet')
    await openView(page, 'audit')
    await showsAll(page, 'probe a/<b> removed', 'probe a/<b> changed', 'receiver <b>phone added')
  })
})
