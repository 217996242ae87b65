// What tells devices and values apart stays visible, even on a phone.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asker, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

/** @import { Page } from 'puppeteer-core' */

const windows = ['north', 'south'].map((side) => `Upstairs guest bedroom window contact sensor ${side}`)
const probes = ['north', 'south'].map((side) => `Temperature sensors in the greenhouses to the ${side}`)

/** The discovered devices, each with a component, a part of its configuration and a state. */
const discovered = {
  [windows[0]]: ['binary_sensor', { device_class: 'window' }, 'OFF'],
  [windows[1]]: ['binary_sensor', { device_class: 'window' }, 'OFF'],
  'Kitchen window by the back door': ['binary_sensor', { device_class: 'window' }, 'ON'],
  Meter: ['sensor', { unit_of_measurement: 'kWh', expire_after: 1 }, '12045.31'],
  Washer: ['sensor', { expire_after: 1 }, 'Rinsing, 12 minutes remain (eco 40, extra spin)'],
  Router: ['sensor', { name: 'Line' }, 'offline'],
}

/**
 * Whether the last characters of a text are drawn where no ancestor clips them.
 *
 * @param {Page} page
 * @param {string} selector
 * @param {string} end
 * @returns {Promise<boolean[]>} for each element that contains the text
 */
const endIsVisible = (page, selector, end) =>
  page.$$eval(
    selector,
    (all, end) =>
      all
        .filter((it) => it.textContent?.includes(end))
        .map((it) => {
          it.scrollIntoView({ block: 'center' })
          const texts = document.createTreeWalker(it, NodeFilter.SHOW_TEXT)
          let node = texts.nextNode()
          while (node && !node.textContent?.includes(end)) node = texts.nextNode()
          const range = new Range()
          const last = String(node?.textContent).indexOf(end) + end.length
          range.setStart(/** @type {Node} */ (node), last - 1)
          range.setEnd(/** @type {Node} */ (node), last)
          const { x, y, width, height } = range.getBoundingClientRect()
          return document.elementFromPoint(x + width / 2, y + height / 2) === node?.parentElement
        }),
    end,
  )

/** The tooltips and the visible ends of the names that are shortened. @param {Page} page @param {string} selector */
const shortened = (page, selector) =>
  page.$$eval(`${selector} [data-start]`, (all) =>
    all
      .filter((it) => it.clientHeight > 1)
      .map((it) => [it.getAttribute('title'), getComputedStyle(it.children[0], '::before').content]),
  )

test('long names and values', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const user = 'hub'
  const { password } = await asker(page)('/access/users', 'POST', { user, kind: 'app', plain: true })
  const hub = await connect(program.mqtt, user, { user, password })
  t.after(() => hub.socket.destroy())
  for (const [i, [name, [component, more, state]]] of Object.entries(discovered).entries()) {
    const config = {
      name: null,
      state_topic: `hub/${i}`,
      unique_id: `hub-${i}`,
      device: { identifiers: [`node-${i}`], name },
      .../** @type {object} */ (more),
    }
    hub.publish(`homeassistant/${component}/node-${i}/config`, JSON.stringify(config), true)
    hub.publish(`hub/${i}`, String(state))
  }
  await page.setViewport({ width: 390, height: 900 })
  await showsAll(page, ...windows, 'kWh (outdated)')

  await t.test('Now keeps the remark of a value in sight', async () => {
    assert.deepEqual(await endIsVisible(page, '.names .value', 'kWh'), [true])
    await until('both values are outdated', async () => (await textOf(page)).split('(outdated)').length === 3)
    assert.deepEqual(await endIsVisible(page, '.names .value', '(outdated)'), [true, true])
  })

  await t.test('Now shortens a name in the middle, and only if it does not fit', async () => {
    assert.deepEqual(await shortened(page, '.names'), [
      [windows[0], '"…north"'],
      [windows[1], '"…south"'],
    ])
    assert.deepEqual(await endIsVisible(page, '.names a', 'back door'), [true])
    const read = await page.accessibility.snapshot({
      root: (await page.$('.names [title$=north]')) ?? undefined,
    })
    assert.match(String(read?.name), new RegExp(`^${windows[0]} Closed`))
    assert.ok(await page.evaluate(`find('${windows[1]}')`), 'the browser finds the whole name')
    await looksRight(page, 'layout-now')
    assert.deepEqual(await shortened(page, '.names'), [])
  })

  await t.test('the value "offline" of a device that is online is shown', async () => {
    await showsAll(page, 'Router offline Line')
    await openView(page, 'devices')
    await showsAll(page, 'Line offline')
    await looksRight(page, 'layout-devices')
  })

  await t.test('the old will of a device that is online again is not shown', async () => {
    const added = await asker(page)('/access/users', 'POST', { user: 'lamp', kind: 'app', plain: true })
    const lamp = await connect(program.mqtt, 'lamp', { user: 'lamp', password: added.password })
    t.after(() => lamp.socket.destroy())
    lamp.publish('lamp/status', 'offline', true)
    lamp.publish('lamp/uptime', '4711', true) // as unimportant as a status, so the list gets both
    await showsAll(page, 'Uptime 4711')
    assert.doesNotMatch(await textOf(page), /Status offline/)
  })
})

test('long names of probes', async (t) => {
  const program = await Program.start(
    (mqtt) => `probes:
  - {name: ${probes[0]}, kind: silence, target: "mqtt://127.0.0.1:${mqtt}", subscribe: north/+, silent: 5m, interval: 1s}
  - {name: ${probes[1]}, target: "mqtt://127.0.0.1:${mqtt}"}
  - {name: broker, target: "mqtt://127.0.0.1:${mqtt}"}
`,
  )
  const page = await visit(t, program)
  const gateway = await connect(program.mqtt, 'gateway')
  t.after(() => gateway.socket.destroy())
  await until('the probe hears both devices', async () => {
    for (const bed of ['beans', 'peas']) gateway.publish(`north/${bed}`, '21')
    return (await asker(page)('/devices')).counts.heard === 2
  })

  await t.test('the list of probes keeps their ends', async () => {
    await page.setViewport({ width: 390, height: 900 })
    await openView(page, 'probes')
    await showsAll(page, ...probes)
    assert.deepEqual(await shortened(page, '.probes'), [
      [probes[0], '"…north"'],
      [probes[1], '"…south"'],
    ])
    await looksRight(page, 'layout-probes')
  })

  await t.test('Devices counts heard devices on a phone', async () => {
    await page.setViewport({ width: 390, height: 900 })
    await openView(page, 'devices')
    await showsAll(page, '+ 2 heard')
    await looksRight(page, 'layout-heard')
  })

  await t.test('Devices keeps the end of the probe that hears a device', async () => {
    await page.setViewport({ width: 1280, height: 900 })
    await openView(page, 'devices')
    await showsAll(page, `heard by ${probes[0]}`)
    assert.deepEqual((await shortened(page, '.listing'))[0], [probes[0], '"…north"'])
  })
})
