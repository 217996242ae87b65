package accounts

import (
	"context"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// lagging is the catalog of a node that learns of a record only when it makes a change itself.
type lagging struct {
	store.Catalog
	table  *identity.Table
	missed []store.Record
}

func (l *lagging) Change(ctx context.Context, c store.Change) (uint64, error) {
	if _, err := l.table.Apply(l.missed); err != nil {
		return 0, err
	}
	l.missed = nil
	return l.Catalog.Change(ctx, c)
}

// TestLaggingNode disables a user on a node that has not heard yet that it was enabled.
func TestLaggingNode(t *testing.T) {
	k := open(t, "")
	ctx := t.Context()
	record := func() []store.Record {
		r, err := k.catalog.Get(identity.UserKey("lamp"))
		k.must(err)
		return []store.Record{r}
	}
	_, err := k.AddUser(ctx, Actor{}, "lamp", "other", "", Fields{Disabled: new(true)})
	k.must(err)
	disabled := record()
	k.must(k.SetUser(ctx, Actor{}, "lamp", 0, Fields{Disabled: new(false)}))
	_, err = k.Table().Apply(disabled)
	k.must(err)
	k.catalog = &lagging{k.catalog, k.Table(), record()}
	k.must(k.Disable(ctx, Actor{}, "lamp"))
	_, err = k.Table().Apply(record())
	k.must(err)
	if !k.Table().User("lamp").Disabled {
		t.Error("the change was confirmed, but the store has the user enabled")
	}
}
