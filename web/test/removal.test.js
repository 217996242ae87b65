// Devices that are gone: they come last, and the commands on their pages remove them.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { asker, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { binary, Program, until } from './program.js'

/** Starts a broker with a radio gateway. @param {import('node:test').TestContext} t @param {string[]} [flags] */
async function start(t, flags) {
  const program = await Program.init('tcp', flags)
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {string} user @param {string[]} ids */
  async function add(user, ids = [user]) {
    const { password } = await ask('/access/users', 'POST', { user, kind: 'app', plain: true })
    const all = await Promise.all(ids.map((id) => connect(program.mqtt, id, { user, password, keep: 3600 })))
    t.after(() => all.forEach((it) => it.socket.destroy()))
    return all[0]
  }
  /** @returns {Promise<string[]>} */
  const listed = async () => (await ask('/devices?flat=true')).items.map((/** @type {any} */ it) => it.id)
  /** @param {string} id */
  const appears = (id) => until(`${id} is listed`, async () => (await listed()).includes(id))
  const radio = await add('radio')
  /** @param {string} name @param {string} state_topic */
  async function discover(name, state_topic) {
    const config = { name: 'Level', state_topic, device: { name, identifiers: [name], via_device: 'radio' } }
    radio.publish(`homeassistant/sensor/${name}/config`, JSON.stringify(config), true)
    radio.publish(state_topic, '21', true)
    await appears(`declared:radio/${name}`)
  }
  return { program, page, ask, add, listed, appears, radio, discover }
}

test('a dormant device comes last, and does not count on Now', async (t) => {
  const { page, add, discover } = await start(t, ['--history-keep', '1s'])
  await add('television')
  await discover('neighbour', 'radio/1')
  await openView(page, 'now')
  await until('Now leaves it out', async () => !(await textOf(page)).includes('neighbour'))
  await showsAll(page, 'All 2 devices are online')
  await openView(page, 'devices')
  await until('it is last', async () => /radio .*television .*neighbour/.test(await textOf(page)))
  await looksRight(page, 'dormant')
})

test('the commands on its page remove a device', async (t) => {
  const { program, page, ask, add, listed, appears, radio, discover } = await start(t)
  /** @param {string} script */
  async function shell(script) {
    const PATH = `${dirname(binary)}:${process.env.PATH}`
    const env = { PATH, MYELIN_DATA: join(program.folder, 'data') }
    return (await promisify(execFile)('sh', ['-ec', script], { env, cwd: program.folder })).stdout
  }
  /** @param {string} id @param {string[]} texts what the instructions must say */
  async function show(id, ...texts) {
    await appears(id)
    await openView(page, 'now')
    await openView(page, 'device', `name=${encodeURIComponent(id)}`)
    await page.locator('.removal summary').click()
    await showsAll(page, ...texts)
    return page.$eval('.removal pre', (it) => it.innerText)
  }
  /** @param {string} id */
  const leaves = (id) => until(`${id} is gone`, async () => !(await listed()).includes(id))

  await t.test('a discovered device with a watch and a rule', async () => {
    const id = 'declared:radio/pond'
    await discover('pond', `radio/Ann's  "pond" $HOME; *`)
    await shell(`myelin ctl device watch ${id}; myelin ctl device watch ${id} --value Level --above 30`)
    const commands = await show(id, 'probe remove', 'radio/Ann')
    await looksRight(page, 'removal')
    await shell(commands)
    await leaves(id)
    assert.doesNotMatch(await shell('myelin ctl retained list; myelin ctl probe stored'), /pond/)
  })

  await t.test('a shared topic stays', async () => {
    await discover('left', 'radio/both')
    await discover('right', 'radio/both')
    await shell(await show('declared:radio/left', 'left/config'))
    await leaves('declared:radio/left')
    assert.match(await shell('myelin ctl retained list'), /radio\/both/)
    await appears('declared:radio/right')
  })

  await t.test('a client, and its user', async () => {
    const first = await add('phone', ["-it's", 'second', 'third'])
    first.publish('phone/level', '3')
    await shell(await show("client:-it's", 'phone/level'))
    await leaves("client:-it's")
    await shell('myelin ctl client remove --disconnect third')
    await shell(await show('user:phone', 'user remove'))
    await leaves('user:phone')
  })

  await t.test('a Zigbee device', async () => {
    radio.publish('zigbee2mqtt/bridge/devices', '[{"friendly_name":"Back door"}]', true)
    radio.publish('zigbee2mqtt/Back door', '{"contact":true}', true)
    await shell(
      await show('zigbee:Back door', 'Remove the device in zigbee2mqtt', "-t 'zigbee2mqtt/Back door'"),
    )
    assert.doesNotMatch(await shell('myelin ctl retained list'), /zigbee2mqtt\/Back door/)
  })

  await t.test('a device that only a probe hears', async () => {
    await ask('/monitor/stored-probes', 'POST', {
      name: 'all meters',
      kind: 'silence',
      subscribe: 'meters/+',
      silent: '1h',
      interval: '10s',
    })
    await until('the probe hears it', async () => {
      radio.publish('meters/old one', '5')
      return (await listed()).includes('heard:old one')
    })
    await shell(await show('heard:old one', 'probe forget', "-t 'meters/old one'"))
    await leaves('heard:old one')
  })
})
