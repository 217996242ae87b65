package cluster

import (
	"cmp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// names counts names, and keeps the first ones.
type names struct {
	count int
	first []string
}

func (n *names) add(name string) {
	const kept = 10
	n.count++
	if n.count <= kept {
		n.first = append(n.first, name)
	}
}

// leftOut names the records of a single broker that the cluster has with other values.
func leftOut(broker, cluster store.Catalog) (different names, failed error) {
	err := movingCatalog{broker}.Follow("", func(records []store.Record) {
		for _, ours := range records {
			theirs, err := cluster.Get(ours.Key)
			if err != nil {
				failed = err
				return
			}
			theirs.Key = ours.Key
			name := label(ours.Key)
			if name != "" && theirs.Version != 0 && !slices.Equal(ours.Value, identity.MovedValue(theirs)) {
				different.add(name)
			}
		}
	})
	return different, cmp.Or(err, failed)
}

// label returns the kind and the name of what an administrator has stored, such as "user ada": an identity, or an item
// on a shelf of the broker or the monitor. It returns "" for the key of any other record.
func label(key string) string {
	owner, rest, _ := strings.Cut(key, "/")
	if !slices.Contains([]string{identity.Prefix, "broker/", "monitor/"}, owner+"/") || identity.IsNote(key) {
		return ""
	}
	return strings.Replace(rest, "/", " ", 1)
}
