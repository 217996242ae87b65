// Watches and rules on values: from "Alert me when" to the alert, and back to the device.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

const jargon = /assertion|percentile|p95|probe/i

test('rules on values', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const ask = asker(page)
  const stored = async () => /** @type {any[]} */ ((await ask('/monitor/stored-probes')).items)
  const viewText = () => page.$eval('.view', (it) => /** @type {HTMLElement} */ (it).innerText)
  /** @param {string} user @param {string} password */
  async function join(user, password) {
    const client = await connect(program.mqtt, user, { user, password })
    t.after(() => client.socket.destroy())
    return client
  }
  /** Repeats a message until the page shows the texts. @param {() => void} send @param {string[]} texts */
  async function sendUntil(send, ...texts) {
    const timer = setInterval(send, 500)
    await showsAll(page, ...texts).finally(() => clearInterval(timer))
  }
  const login = await ask('/access/users', 'POST', { user: 'freezer', kind: 'tasmota', plain: true })
  const freezer = await join('freezer', login.password)
  const report = (/** @type {number} */ Temperature) =>
    freezer.publish('tele/freezer/SENSOR', JSON.stringify({ DS18B20: { Temperature }, TempUnit: 'C' }))

  await t.test('the watch says what it does, and keeps its limit', async () => {
    report(-18)
    await openView(page, 'device', 'name=freezer')
    await click(page, 'label', 'it is offline')
    await click(page, 'dialog button', 'Cancel')
    await showsAll(page, 'immediately')
    assert.equal(await page.$eval('.alert select', (it) => it.value), '900')
    await openView(page, 'now')
    await page.evaluate(() => void (location.hash = '#/probe?probe=device freezer'))
    await page.waitForSelector('main.device')
  })

  await t.test('a limit raises an alert that leads to the device', async () => {
    await click(page, '[aria-label="Alert on Temperature"]')
    await showsAll(page, 'from tele/freezer/SENSOR')
    await page.type('[name=above]', '-15')
    await page.select('[name=for]', '0')
    await looksRight(page, 'rule-dialog')
    await click(page, 'dialog button', 'Save')
    await showsAll(page, 'Temperature is above -15')
    await sendUntil(() => report(-9.5), 'Temperature is -9.5 °C, above -15')
    await looksRight(page, 'rule-device')
    for (const view of ['probes', 'now', 'alerts']) {
      await openView(page, view)
      await showsAll(page, 'Temperature is -9.5 °C, above -15')
      await looksRight(page, `rule-${view}`)
    }
    assert.doesNotMatch(await viewText(), jargon)
    await click(page, '.firing a', 'freezer')
    await page.waitForSelector('main.device .caution.critical')
  })

  await t.test('Now names each rule that a device matches', async () => {
    await program.ctl('device', 'watch', 'freezer', '--value', 'Temperature', '--below', '0')
    await openView(page, 'now')
    await sendUntil(() => report(-9.5), '°C, above -15', '°C, below 0')
    await program.ctl('probe', 'remove', 'freezer: Temperature below')
    await openView(page, 'device', 'name=freezer')
  })

  await t.test('a decimal comma is read, and one that may group thousands is refused', async () => {
    await click(page, '[aria-label="Alert on Temperature"]')
    await page.waitForSelector('dialog[open]')
    await page.select('[name=condition]', 'below')
    await page.locator('[name=below]').fill('-1,000')
    await click(page, 'dialog button', 'Save')
    await showsAll(page, '"-1,000"')
    await page.locator('[name=below]').fill('-25,5')
    await click(page, 'dialog button', 'Save')
    await showsAll(page, 'Temperature is below -25.5')
    await program.ctl('probe', 'remove', 'freezer: Temperature below')
  })

  await t.test('a rule is widened to a filter', async () => {
    await click(page, '[aria-label="Alert on Temperature"]')
    await page.waitForSelector('dialog[open]')
    await page.select('[name=condition]', 'is')
    await page.type('[name=is]', '<b>85')
    await click(page, 'dialog summary')
    await page.locator('[name=filter]').fill('tele/+/SENSOR')
    await click(page, 'dialog button', 'Save')
    await showsAll(page, 'Temperature is <b>85', 'For all devices on tele/+/SENSOR')
  })

  await t.test('a reader sees the rules, and an administrator removes one', async () => {
    /** Returns the former token. @param {string} token */
    async function become(token) {
      const former = await page.evaluate(() => localStorage.getItem('myelin-token'))
      await page.evaluate((token) => localStorage.setItem('myelin-token', token), token)
      await page.reload()
      return String(former)
    }
    const admin = await become(await program.ctl('token', 'add', 'reader', '--role', 'read'))
    await showsAll(page, 'it is offline for 15 min', 'Temperature is above -15')
    assert.doesNotMatch(await textOf(page), /Alert…|Remove…/)
    assert.equal(await page.$('.switch'), null)
    await become(admin)
    await click(page, '.alert li:has(.fail) button', 'Remove…')
    await click(page, 'dialog button', 'Remove')
    await page.waitForSelector('.caution.critical', { hidden: true })
  })

  await t.test('links lead to the watch of a removed device', async () => {
    await program.ctl('probe', 'add', 'device sold', '--kind=online', '--device=sold', '--interval=1s')
    await openView(page, 'now')
    await showsAll(page, 'no longer knows it')
    await click(page, '.problems a', 'sold')
    await showsAll(page, 'remove its watch', 'Remove')
    for (const view of ['probes', 'alerts']) {
      await openView(page, view)
      await showsAll(page, 'no longer knows it')
      assert.equal(await page.$('a[href*="device?"][href*=sold]'), null, `${view} leads to the device`)
    }
    await program.ctl('probe', 'remove', 'device sold')
  })

  await t.test('a new gateway alerts for all detectors, and one that sticks is forgotten', async () => {
    await openView(page, 'add')
    await click(page, '[value=zigbee2mqtt]')
    await page.type('[name=user]', 'zigbee')
    await click(page, '[name=plain]')
    await looksRight(page, 'rule-add')
    await click(page, 'button', 'Add')
    const password = await until(
      'it has a password',
      async () => /password: '?"?(\w+)/.exec(await textOf(page))?.[1],
    )
    const ofHome = (await stored()).filter((it) => it.subscribe === '#')
    assert.deepEqual(
      ofHome.map((it) => it.is),
      ['alarm'],
    )
    const gateway = await join('zigbee', password)
    const exposes = [{ type: 'binary', name: 'water_leak', property: 'water_leak', access: 1 }]
    const list = ['cellar', '<b>bath'].map((name) => ({ friendly_name: name, definition: { exposes } }))
    gateway.publish('zigbee2mqtt/bridge/devices', JSON.stringify(list), true)
    await openView(page, 'now')
    const leak = () =>
      list.forEach((it) => gateway.publish(`zigbee2mqtt/${it.friendly_name}`, '{"water_leak":true}'))
    await sendUntil(
      leak,
      'and 1 more report a leak.',
      'cellar Leak detected',
      '<b>bath Leak detected',
      'Silence alert…',
    )
    await looksRight(page, 'rule-now-leaks')
    await click(page, 'a', 'Show all')
    await showsAll(page, 'Forget…')
    await looksRight(page, 'rule-page')
    await click(page, 'a', 'cellar')
    await showsAll(page, 'For all devices in the home')
    await looksRight(page, 'rule-detector')
    await click(page, 'button', 'Forget…')
    await click(page, 'dialog button', 'Forget')
    await page.waitForSelector('.alert .fail', { hidden: true })
  })

  await t.test('the gateway has both switches, and Now offers the one for detectors', async () => {
    await openView(page, 'device', 'name=zigbee')
    await click(page, '#batteries:not(:checked)')
    await click(page, 'dialog button', 'Cancel')
    await looksRight(page, 'rule-gateway')
    await click(page, '#detectors:checked')
    await openView(page, 'now')
    await showsAll(page, 'zigbee has 2 detectors')
    await looksRight(page, 'rule-offer')
    await click(page, 'button', 'Alert me for all detectors')
    await page.waitForSelector('.offer:not(.unwatched)', { hidden: true })
    assert.equal((await stored()).filter((it) => it.subscribe === '#').length, 2)
  })
})

test('Now names the detectors whose death is not seen, and offers to watch new ones', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const user = 'zigbee'
  const { password } = await asker(page)('/access/users', 'POST', { user, kind: 'zigbee2mqtt', plain: true })
  const gateway = await connect(program.mqtt, user, { user, password })
  t.after(() => gateway.socket.destroy())
  const definition = { exposes: [{ type: 'binary', name: 'smoke', property: 'smoke', access: 1 }] }
  /** @param {string[]} names */
  function pair(...names) {
    const list = names.map((name) => ({ friendly_name: name, definition }))
    gateway.publish('zigbee2mqtt/bridge/devices', JSON.stringify(list), true)
  }
  pair('attic', '<b>shed')
  await openView(page, 'now')
  await click(page, 'button', 'Alert me for all detectors')
  await click(page, 'dialog button', 'Cancel')
  await showsAll(page, 'Myelin may not notice if these detectors stop working: <b>shed, attic.')

  gateway.publish('zigbee2mqtt/hall/availability', '{"state":"online"}', true)
  pair('attic', '<b>shed', 'hall')
  await showsAll(
    page,
    'zigbee has 3 detectors',
    'An alarm raises an alert, but an outage could go unnoticed.',
  )
  await looksRight(page, 'rule-unwatched')
  await click(page, 'button', 'Alert me to outages too')
  await click(page, 'dialog button', 'Cancel')
  await click(page, '.unwatched button', 'Dismiss')
  await page.waitForSelector('.offer', { hidden: true })

  await openView(page, 'device', 'name=hall')
  await page.waitForSelector('#alert:checked')
  assert.equal(await page.$eval('.alert select', (it) => it.value), '3600')
  assert.doesNotMatch(await page.$eval('.alert select', (it) => it.textContent ?? ''), /immediately/)
})

test('the dialog proposes the state that needs attention, and keeps an earlier choice', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const user = 'zigbee'
  const { password } = await asker(page)('/access/users', 'POST', { user, kind: 'zigbee2mqtt', plain: true })
  const gateway = await connect(program.mqtt, user, { user, password })
  t.after(() => gateway.socket.destroy())
  gateway.publish('zigbee2mqtt/bridge/devices', '[{"friendly_name":"shed"}]', true)
  const report = { contact: false, water_leak: true, smoke: false, battery_low: true, state: 'ON' }
  gateway.publish('zigbee2mqtt/shed', JSON.stringify(report), true)
  await openView(page, 'device', 'name=shed')
  await showsAll(page, 'water_leak')
  await program.ctl('device', 'watch', 'shed', '--value', 'state', '--is', 'ON', '--for', '2m')
  await showsAll(page, 'State is ON for 2 min')
  const proposed = []
  for (const field of Object.keys(report)) {
    await click(page, `[aria-label="Alert on ${field}"]`)
    await page.waitForSelector('dialog[open]')
    await page.type('[name=filter]', 'x') // draws the dialog again
    proposed.push(
      await page.$$eval('input[name=is], select[name=for]', (all) => all.map((it) => it.value).join()),
    )
    await click(page, 'dialog button', 'Cancel')
  }
  assert.deepEqual(proposed, ['Open,0', 'Wet,0', 'Detected,0', 'Low,0', 'On,120'])
})
