package serve

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/test/need"
)

// importSessions stops a single broker, and gives each user a session as `store import` does.
func (s *site) importSessions(users ...string) {
	s.stop()
	_, err := disk.Import(s.ctx, s.dataOf(0), func(_ disk.Contents, yield func(any) error) error {
		for i, user := range users {
			line := &disk.SessionLine{ClientID: user, User: user, Session: uint64(i + 1), Expiry: math.MaxUint32}
			line.Connection = &disk.ConnectionLine{Username: user, Listener: store.ImportedListener + "1883"}
			if err := yield(line); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// withOnlyStoredUsers returns a site without a password file, as the generated configuration has it.
func withOnlyStoredUsers(t *testing.T, size int) *site {
	s := newSite(t, size)
	for _, n := range s.nodes {
		n.flags = slices.DeleteFunc(n.flags, func(f config.Flag) bool { return strings.HasPrefix(f.Name, "authentication") })
		n.flags = append(n.flags, config.Flag{Name: "identity-enabled", Value: "true"})
	}
	return s
}

func TestAnImportedSessionEndsWithItsUser(t *testing.T) {
	t.Parallel()
	s := withOnlyStoredUsers(t, 1)
	defer s.stop()
	s.start()
	s.ctl("user-add", values{"user": "early"})
	s.ctl("user-add", values{"user": "tried"})
	s.ctl("user-remove", values{"user": "tried"})
	s.importSessions("early", "late", "tried")
	s.start()
	s.ctl("user-add", values{"user": "late"})
	for _, user := range []string{"early", "late"} {
		s.ctl("user-remove", values{"user": user})
		s.awaitEnd(user)
	}
	answers(s, "client", values{"client_id": "tried"}, "tried", userOfSession) // a removal before the import does not count
}

func TestAnImportedSessionEndsWithItsUserInACluster(t *testing.T) {
	need.Long(t)
	s := withOnlyStoredUsers(t, 3)
	defer s.stop()
	alone, join := s.withSingle()
	defer alone.stop()
	alone.start()
	alone.ctl("user-add", values{"user": "removed"})
	alone.ctl("user-add", values{"user": "kept"})
	alone.importSessions("removed", "kept")
	s.start()
	join()
	answers(s, "client", values{"client_id": "removed"}, "removed", userOfSession)
	s.ctl("user-remove", values{"user": "removed"})
	s.awaitEnd("removed")
	answers(s, "client", values{"client_id": "kept"}, "kept", userOfSession)
}
