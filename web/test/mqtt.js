// A small MQTT 5 client, for names and numbers of clients that `myelin pub` cannot have.
import { createConnection } from 'node:net'
import { connect as connectWithTLS } from 'node:tls'
import { once } from 'node:events'

/** @param {string | Buffer} text */
const string = (text) => {
  const bytes = Buffer.from(text)
  return Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 255]), bytes])
}

/** @param {number} type @param {(number | Buffer)[]} parts */
function packet(type, ...parts) {
  const body = Buffer.concat(parts.map((part) => (typeof part === 'number' ? Buffer.from([part]) : part)))
  const head = [type]
  let rest = body.length
  do {
    head.push((rest & 127) | (rest > 127 ? 128 : 0))
    rest >>= 7
  } while (rest)
  return Buffer.concat([Buffer.from(head), body])
}

/**
 * Connects a client, and returns when the broker has accepted it. Its session outlives it by `keep` seconds.
 *
 * @param {number} port
 * @param {string} id
 * @param {{ keep?: number, user?: string, password?: string, ca?: string, will?: { topic: string, payload: string } }} [more]
 *   ca: use TLS, and trust this certificate; the will is retained
 */
export async function connect(port, id, { keep = 0, user, password = '', ca, will } = {}) {
  const to = { port, host: '127.0.0.1', noDelay: true }
  const socket = ca ? connectWithTLS({ ...to, ca }) : createConnection(to)
  const expiry = Buffer.from([17, 0, 0, 0, 0])
  expiry.writeUInt32BE(keep, 1)
  const login = user === undefined ? [] : [string(user), string(password)]
  socket.write(
    packet(
      0x10,
      string('MQTT'),
      5,
      (login.length ? 0xc0 : 0) | (will ? 0x24 : 0),
      0,
      0,
      expiry.length,
      expiry,
      string(id),
      ...(will ? [0, string(will.topic), string(will.payload)] : []),
      ...login,
    ),
  )
  const [answer] = await once(socket, 'data')
  if (answer[0] !== 0x20 || answer[3]) throw new Error(`${id.slice(0, 50)}: refused with ${answer[3]}`)
  socket.resume() // messages are received and not looked at
  socket.on('error', () => {})
  return {
    socket,
    /** @param {string} filter */
    async subscribe(filter, qos = 0) {
      socket.write(packet(0x82, 0, 1, 0, string(filter), qos))
      await once(socket, 'data')
    },
    /** Answers each short QoS 1 message from now on with a reason code. @param {number} code */
    answerWith(code) {
      socket.on('data', (/** @type {Buffer} */ data) => {
        for (let at = 0; at < data.length; at += 2 + data[at + 1]) {
          if ((data[at] & 0xf6) !== 0x32) continue
          const id = at + 4 + data.readUInt16BE(at + 2)
          socket.write(packet(0x40, data.subarray(id, id + 2), code))
        }
      })
    },
    /** Publishes at QoS 0. @param {string} topic @param {string | Buffer} payload */
    publish: (topic, payload, retain = false) =>
      socket.write(packet(retain ? 0x31 : 0x30, string(topic), 0, Buffer.from(payload))),
    /** Ends the connection, and leaves the session to its expiry. */
    async end() {
      socket.end(packet(0xe0))
      if (!socket.closed) await once(socket, 'close')
    },
  }
}
