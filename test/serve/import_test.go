package serve

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
)

func TestUsersOfEMQXKeepTheirPasswords(t *testing.T) {
	const sum = "bb0017de40d6afab9d9e00c1a4e73a728b320da7289b661a0d9955a79a40ca3e" // printf secret5f1c | sha256sum
	onBothSites(t, func(t *testing.T, size int) {
		s := startWithDevices(t, size)
		defer s.stop()
		const file = "user_id,password_hash,salt,is_superuser\nada," + sum + ",5f1c,true"
		s.ctl("access-import", values{"hash": "sha256:suffix", "file": file})
		s.leave(s.dial(0, "ada", client.Options{}))
		s.stop()
		s.start()
		for i, n := range s.nodes {
			s.send(s.dial(i, "ada", client.Options{}), "any/topic", "1", false)
			_, err := dialPatiently(s.ctx, n.url, client.Options{Username: "ada", Password: []byte(sum), NoReconnect: true})
			if err == nil || !strings.Contains(err.Error(), "0x86") {
				t.Errorf("node %d answers a wrong password with %v", i, err)
			}
		}
	})
}
