// Measures how long the page keeps the browser busy while the broker has many sessions and much traffic: the processor
// time of the longest task in each view.
import { asker, launch, newPage } from './browser.js'
import { connect } from './mqtt.js'
import { Program } from './program.js'
import { views } from './views.js'

const sessions = Number(process.env.SESSIONS ?? 100_000)
const connected = Math.ceil(sessions / 20)
const perSecond = Math.ceil(sessions / 100)
const seconds = Number(process.env.PERIOD ?? 30)
const limit = 200 // milliseconds
/** Parameters that lead views to what has traffic here. @type {Record<string, string>} */
const busy = { device: 'id=house-0/sensor-0', topics: 'topic=houses/0/0/state' }

const program = await Program.start(
  (mqtt) => `location: cellar
probes:
  - {name: broker, target: "mqtt://127.0.0.1:${mqtt}", interval: 5s}
  - {name: sensors, kind: silence, target: "mqtt://127.0.0.1:${mqtt}", subscribe: houses/+/+/state, silent: 5m, interval: 5s}
`,
  ['--durability', 'async'],
)
const browser = await launch()
/** @type {Awaited<ReturnType<typeof connect>>[]} */
const clients = []
let failed = false
let traffic
try {
  await create()
  traffic = publish()
  const page = await newPage(browser)
  await page.goto((await program.ctl('open')).match(/http\S+/)?.[0] ?? '')
  await page.waitForSelector('main.now .view > :not(.waiting)')
  for (const { name, params } of views) {
    const at = busy[name] ?? (typeof params === 'function' ? await params(asker(page)) : params)
    await page.tracing.start({ categories: ['toplevel', 'disabled-by-default-devtools.timeline'] })
    await page.evaluate((hash) => void (location.hash = hash), `#/${name}?${at ?? ''}`)
    await page.waitForSelector(`main.${name} .view > :not(.waiting)`)
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000))
    const longest = longestTask(await page.tracing.stop())
    console.log(`${name}: longest task ${longest.toFixed(0)} ms`)
    if (longest > limit) failed = true
  }
} finally {
  clearInterval(traffic)
  await browser.close()
  for (const client of clients) client.socket.destroy()
  await program.remove()
}
if (failed) {
  console.error(`A task of the page took over ${limit} ms.`)
  process.exitCode = 1
}

/** Creates the sessions, of which one in twenty stays connected. */
async function create() {
  let next = 0
  const start = Date.now()
  await Promise.all(
    Array.from({ length: 100 }, async () => {
      while (next < sessions) {
        const i = next++
        const client = await connect(program.mqtt, `house-${i % 997}/sensor-${i}`, { keep: 3600 })
        await client.subscribe(`houses/${i % 997}/${i}/set`)
        if (i % 20) await client.end()
        else clients.push(client)
      }
    }),
  )
  console.log(
    `${sessions} sessions, ${connected} connected, after ${Math.round((Date.now() - start) / 1000)} s`,
  )
}

/** Sends messages from all connected clients in turn. */
function publish() {
  let next = 0
  return setInterval(() => {
    for (let n = 0; n < perSecond / 50; n++) {
      const i = next++ % clients.length
      clients[i].publish(
        `houses/${i % 997}/${i * 20}/state`,
        JSON.stringify({ temperature: 20 + Math.random(), n: next }),
      )
    }
  }, 20)
}

/** Milliseconds of processor time, since other programs share the machine. @param {Uint8Array | undefined} trace */
function longestTask(trace) {
  const { traceEvents } = JSON.parse(Buffer.from(trace ?? []).toString())
  /** @type {Set<string>} */
  const pages = new Set()
  for (const it of traceEvents)
    if (it.name === 'thread_name' && it.args.name === 'CrRendererMain') pages.add(`${it.pid} ${it.tid}`)
  const tasks = traceEvents.filter((/** @type {any} */ it) => pages.has(`${it.pid} ${it.tid}`) && it.tdur > 0)
  if (!tasks.length) throw new Error('the trace has no tasks')
  return (
    tasks.reduce((/** @type {number} */ most, /** @type {any} */ it) => Math.max(most, it.tdur), 0) / 1000
  )
}
