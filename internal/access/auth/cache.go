package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// cache remembers decisions for a while, so that many clients that reconnect at once do not each cost a hash or a
// request. It keeps no password, only a keyed digest of the credentials.
type cache[V any] struct {
	secret [32]byte
	mu     sync.Mutex
	all    map[[32]byte]cached[V]
	swept  clock.Mark // when expired decisions were last deleted
}

type cached[V any] struct {
	value V
	until clock.Mark
}

// maxCached bounds a cache.
const maxCached = 32 << 10

func newCache[V any]() *cache[V] {
	c := &cache[V]{all: map[[32]byte]cached[V]{}, swept: clock.NewMark()}
	_, _ = rand.Read(c.secret[:]) // it never fails
	return c
}

// key returns the digest of everything that a decision depends on.
func (c *cache[V]) key(parts ...[]byte) [32]byte {
	m := hmac.New(sha256.New, c.secret[:])
	var size [8]byte
	for _, part := range parts {
		m.Write(binary.BigEndian.AppendUint64(size[:0], uint64(len(part))))
		m.Write(part)
	}
	return [32]byte(m.Sum(nil))
}

// get returns a decision, or the zero value if there is none or it has expired.
func (c *cache[V]) get(key [32]byte) (none V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.all[key]; ok && x.until.Since() < 0 {
		return x.value
	}
	return none
}

// forget removes a decision.
func (c *cache[V]) forget(key [32]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.all, key)
}

// put caches a decision. The parameter keep says for how long. If the cache is full, arbitrary entries are evicted.
//
// put also removes expired entries periodically. They should not linger in memory, because their digests are easier to
// crack than a password hash.
func (c *cache[V]) put(key [32]byte, value V, keep time.Duration) {
	if keep <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := clock.NewMark()
	full := len(c.all) >= maxCached
	if full || now.Sub(c.swept) >= time.Minute {
		c.swept = now
		maps.DeleteFunc(c.all, func(_ [32]byte, x cached[V]) bool { return now.Sub(x.until) >= 0 })
	}
	if full {
		for old := range c.all {
			if len(c.all) < maxCached*7/8 {
				break
			}
			delete(c.all, old)
		}
	}
	c.all[key] = cached[V]{value, now.Add(keep)}
}
