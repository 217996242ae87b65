// Runs the program with a folder and ports of its own.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

export const binary = new URL('../../bin/myelin', import.meta.url).pathname

/** Milliseconds until a test gives up waiting. Only a test that fails waits so long; PATIENCE shortens that. */
export const patience = Number(process.env.PATIENCE ?? 120_000)

/** @type {Set<number>} */
const triedPorts = new Set()

/**
 * Returns a server that listens at an address, or undefined if the address is in use.
 *
 * @param {import('node:net').ListenOptions} address
 */
async function tryListen(address) {
  const server = createServer().listen(address)
  try {
    await once(server, 'listening')
    return server
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === 'EADDRINUSE') return undefined
    throw error
  }
}

/**
 * A port that nothing listens on. It is below those of outgoing connections, so that it stays free. On Linux it is
 * reserved until this process ends, with the same lock as in the Go package test/port.
 */
export async function freePort() {
  for (;;) {
    const port = 11_000 + Math.floor(Math.random() * 21_000) // browsers and fetch refuse port 10080
    if (triedPorts.has(port)) continue
    triedPorts.add(port)
    if (process.platform === 'linux') {
      const lock = await tryListen({ path: `\0myelin-test-127.0.0.1:${port}`.padEnd(108) })
      if (!lock) continue
      lock.unref()
    }
    const server = await tryListen({ host: '127.0.0.1', port })
    if (!server) continue
    await once(server.close(), 'close')
    return port
  }
}

export class Program {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #process
  #log = ''
  #monitorFile = ''
  folder = ''
  /** @type {string[]} */
  flags = []
  mqtt = 0
  http = 0

  /**
   * Starts a broker that runs these probes, and waits until it is ready.
   *
   * @param {((mqttPort: number) => string) | undefined} monitor content of the monitor's file; undefined: no monitor
   * @param {string[]} [flags]
   * @param {string} [rules] content of the file of access rules
   */
  static async start(monitor, flags = [], rules) {
    const it = await Program.#prepare()
    it.flags = flags
    if (monitor) {
      await writeFile(join(it.folder, 'monitor.yaml'), monitor(it.mqtt))
      it.flags = [...it.flags, '--monitor-config', join(it.folder, 'monitor.yaml')]
    }
    if (rules) {
      await writeFile(join(it.folder, 'rules.yaml'), rules)
      it.flags = [...it.flags, '--authorization-policy', join(it.folder, 'rules.yaml')]
    }
    await it.run()
    return it
  }

  /**
   * Starts a broker in an empty folder, as `myelin serve --init` does. Its page has TLS.
   *
   * @param {'tls' | 'tcp'} scheme of its MQTT port
   * @param {string[]} flags
   */
  static async init(scheme = 'tls', flags = []) {
    const it = await Program.#prepare()
    it.flags = [
      '--init',
      '--config',
      join(it.folder, 'myelin.yaml'),
      '--listen',
      `${scheme}://127.0.0.1:${it.mqtt}`,
      ...flags,
    ]
    await it.run()
    return it
  }

  /** Starts a monitor without a broker. @param {string} probes the rest of its file */
  static async monitor(probes) {
    const it = await Program.#prepare()
    it.#monitorFile = join(it.folder, 'monitor.yaml')
    const own = `data: ${join(it.folder, 'data')}\nhttp: {listen: "127.0.0.1:${it.http}"}\n`
    await writeFile(it.#monitorFile, own + probes)
    await it.run()
    return it
  }

  static async #prepare() {
    const it = new Program()
    it.folder = await mkdtemp(join(tmpdir(), 'myelin-web-'))
    ;[it.mqtt, it.http] = [await freePort(), await freePort()]
    return it
  }

  /** Starts it again after stop. */
  async run() {
    const child = spawn(
      binary,
      this.#monitorFile
        ? ['monitor', '--config', this.#monitorFile]
        : [
            ...[
              'serve',
              '--data',
              join(this.folder, 'data'),
              ...(this.flags.includes('--config') ? [] : ['--listen', `tcp://127.0.0.1:${this.mqtt}`]),
            ],
            ...['--http-listen', `127.0.0.1:${this.http}`],
            ...this.flags,
          ],
      { stdio: ['ignore', 'ignore', 'pipe'] },
    )
    this.#process = child
    child.stderr.on('data', (text) => (this.#log += text))
    try {
      await until('the program is ready', async () => {
        if (child.exitCode !== null) throw new Error(`the program ended:\n${this.#log}`)
        if (this.flags.includes('--init')) return this.#log.includes('#code=')
        return (await fetch(`http://127.0.0.1:${this.http}/readyz`)).ok
      })
    } catch (error) {
      child.kill('SIGKILL') // it would keep the test file from ending
      throw error
    }
  }

  /** What it has logged so far. */
  get log() {
    return this.#log
  }

  /** Makes it read its configuration again. */
  reload() {
    this.#process?.kill('SIGHUP')
  }

  async stop() {
    const child = this.#process
    if (!child || child.exitCode !== null || child.signalCode) return
    child.kill('SIGTERM')
    await once(child, 'exit')
  }

  /** Ends it, and removes its folder. */
  async remove() {
    await this.stop()
    await rm(this.folder, { recursive: true, force: true })
  }

  /** What `myelin ctl` prints. @param {string[]} args */
  ctl(...args) {
    return myelin('ctl', ...args, '--data', join(this.folder, 'data'))
  }
}

/** What the program prints. @param {string[]} args */
export async function myelin(...args) {
  return (await promisify(execFile)(binary, args, { maxBuffer: 1 << 26 })).stdout.trim()
}

/**
 * Waits for a condition. An error counts as "not yet", and is shown at the end.
 *
 * @template T
 * @param {string} what
 * @param {() => Promise<T>} condition
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(what, condition) {
  const end = Date.now() + patience
  for (let last; ; await new Promise((resolve) => setTimeout(resolve, 100))) {
    try {
      const result = await condition()
      if (result) return result
    } catch (error) {
      last = error
    }
    if (Date.now() > end) throw new Error(`not within ${patience / 1000} s: ${what}: ${last}`)
  }
}
