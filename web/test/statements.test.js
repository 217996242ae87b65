// What the web UI says about rules, values and losses is true.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { asker, click, looksRight, notified, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program, until } from './program.js'

test('statements about rules and values', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const ask = asker(page)
  const stored = async () => /** @type {any[]} */ ((await ask('/monitor/stored-probes')).items)
  /** @param {Record<string, string>} values */
  async function fill(values) {
    for (const [name, value] of Object.entries(values)) await page.locator(`[name=${name}]`).fill(value)
  }
  /** @param {string} user @param {string[]} [attribute] */
  async function device(user, attribute, kind = 'other') {
    const { password } = await ask('/access/users', 'POST', { user, kind, plain: true, attribute })
    const client = await connect(program.mqtt, user, { user, password })
    t.after(() => client.socket.destroy())
    return client
  }
  const fridge = await device('fridge', ['min=−2,5'])
  const cellar = await device('cellar', ['min=1'])

  await t.test('Alert… changes the rule that it names, and keeps what it does not show', async () => {
    fridge.publish('devices/fridge/state', '{"temp":4}')
    const range = { kind: 'value', subscribe: 'devices/+/state', field: ['temp'], below_attribute: 'min' }
    await ask('/monitor/stored-probes', 'POST', {
      ...range,
      name: 'cold',
      above: '8',
      public: 'Cooling',
      interval: '2s',
    })
    await openView(page, 'device', 'name=fridge')
    await click(page, '[aria-label="Alert on temp"]')
    await showsAll(page, 'This replaces', 'Or when it is not updated')
    await fill({ above: '1,500' })
    await click(page, 'dialog button', 'Save')
    await showsAll(page, '"1,500" is ambiguous')
    await looksRight(page, 'rule-ambiguous')
    await fill({ above: '7,5' })
    await click(page, 'dialog button', 'Save')
    await page.waitForSelector('dialog', { hidden: true })
    const all = await stored()
    assert.deepEqual(all, [
      { ...all[0], ...range, probe: 'cold', above: 7.5, public: 'Cooling', interval_ms: 2000 },
    ])
  })

  await t.test('the page of a rule counts its devices, and lists earlier matches', async () => {
    fridge.publish('devices/fridge/state', '{"temp":-3}')
    cellar.publish('devices/cellar/state', '{"temp":5}')
    await openView(page, 'probe', 'probe=cold')
    await showsAll(page, '2 devices checked', 'Alert for 1 device')
    await program.ctl('probe', 'forget', 'cold', '--device', 'fridge')
    await showsAll(page, 'No alert', 'fridge: temp is -3, below its min')
  })

  await t.test('a silence shows on that page, and Remove mentions the status page', async () => {
    await click(page, 'button', 'Silence…')
    await fill({ why: 'defrosting' })
    await click(page, 'dialog button', 'Silence')
    await showsAll(page, 'Silenced until', 'defrosting')
    await looksRight(page, 'rule-page')
    await click(page, 'button', 'End')
    await page.waitForSelector('.caution', { hidden: true })
    await click(page, 'button', 'Remove…')
    await showsAll(page, '“Cooling” disappears from the status page.')
    await click(page, 'dialog button', 'Remove')
    await notified(page, 'Removed the rule.')
  })

  await t.test(
    'Test finds a mistyped role, and a limit can be combined with a time without updates',
    async () => {
      await openView(page, 'add-probe')
      await page.select('[name=kind]', 'value')
      await fill({
        name: 'soil',
        subscribe: 'devices/+/soil',
        field: 'moisture',
        below: '20',
        silent: '2s',
        interval: '1s',
        role: 'devcie',
      })
      await click(page, 'button', 'Test')
      await showsAll(page, 'has the role "devcie"', 'Save anyway')
      await looksRight(page, 'rule-mistyped')
      await page.$eval('[name=role]', (input) =>
        Object.assign(input, { value: '' }).dispatchEvent(new Event('input', { bubbles: true })),
      )
      await click(page, 'button', 'Test')
      await click(page, 'button', 'Save')
      await until('both rules are stored', async () => (await stored()).length === 2)
      assert.deepEqual(
        (await stored()).map((it) => it.below ?? it.silent_ms),
        [20, 2000],
      )
    },
  )

  await t.test('Now shows the denial behind a silent value', async () => {
    await openView(page, 'now')
    await until('the rule has a value', async () => {
      cellar.publish('devices/cellar/soil', '{"moisture":40}')
      return (await stored())[1].checked
    })
    cellar.publish('garden/soil', '{"moisture":41}')
    await showsAll(
      page,
      'Moisture has not been updated for',
      'The ACL denies messages from cellar to garden/soil.',
      'Allow…',
    )
    await looksRight(page, 'now-denial')
    await program.ctl('probe', 'remove', 'soil: not updated')
  })

  await t.test('a sensor that sends nan does not keep its last temperature', async () => {
    const probe = await device('probe')
    probe.publish('devices/probe/state', '{"temperature":21.5}')
    probe.publish('devices/probe/humidity', '55')
    await openView(page, 'device', 'name=probe')
    await showsAll(page, '21.5', '55')
    probe.publish('devices/probe/state', '{"temperature":nan}')
    probe.publish('devices/probe/humidity', 'nan')
    await showsAll(page, '21.5 (outdated)', 'nan')
  })

  await t.test('a wrong password is called so', async () => {
    await ask('/access/users', 'POST', { user: 'gate', plain: true })
    await assert.rejects(connect(program.mqtt, 'gate', { user: 'gate', password: 'wrong' }))
    await openView(page, 'device', 'name=gate')
    await showsAll(page, 'rong password')
    assert.doesNotMatch(await textOf(page), /identity:/i)
  })

  await t.test('a webhook names a leak, and Remove mentions the last receiver', async () => {
    const port = await freePort()
    const hook = createServer().listen(port, '127.0.0.1')
    t.after(() => hook.close().closeAllConnections())
    await ask('/monitor/receivers', 'POST', {
      name: 'hook',
      kind: 'webhook',
      url: `http://127.0.0.1:${port}/`,
    })
    const rule = {
      name: 'leaks',
      kind: 'value',
      subscribe: 'devices/+/water',
      field: ['*'],
      is: 'alarm',
      interval: '1s',
    }
    await ask('/monitor/stored-probes', 'POST', rule)
    fridge.publish('devices/fridge/water', '{"water_leak":true}', true)
    const [request, answer] = await once(hook, 'request')
    const body = await text(request)
    answer.end()
    assert.match(body, /CRITICAL: fridge: Leak detected/)
    await openView(page, 'receivers')
    await click(page, 'button', 'Remove…')
    await showsAll(page, 'This is your last receiver.')
    await page.keyboard.press('Escape')
  })
})
