// Package encryption encrypts payloads end to end: only clients that have a topic's key can read them, and the broker
// cannot.
//
// An Authority creates a key for each topic filter and grants it to devices. A Device seals outgoing payloads and opens
// incoming payloads. Set it as client.Options.Encryption, and call Follow to receive new keys:
//
//	d, err := encryption.OpenDevice("phone.keys")
//	...
//	c, err := client.Dial(ctx, "mqtts://broker.example", client.Options{Encryption: d})
//	...
//	err = d.Follow(ctx, c)
//
// Topics, payload lengths and timing remain visible. Devices that share a key can impersonate each other.
//
// docs/reference/encryption.md describes the formats byte by byte. To read the source, start with message.go, which
// seals and opens one payload. device.go selects the key, nonce.go numbers the messages, replay.go detects replays, and
// grant.go defines the message that delivers keys to a device.
package encryption
