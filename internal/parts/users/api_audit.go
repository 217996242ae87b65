package users

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

type auditIn struct {
	User string `query:"user" doc:"Show only changes to this user."`
	api.Paging
}

// AuditEntry is a change of a stored user, role or token.
type AuditEntry struct {
	Time    time.Time `json:"time"`
	Who     string    `json:"who" doc:"The token that made the change, or the control socket."`
	Address string    `json:"address,omitempty"`
	Of      string    `json:"of" doc:"user, role, token, probe, receiver or forward; backup for a download; import for the remainder of a large import."`
	Name    string    `json:"name"`
	Before  string    `json:"before,omitempty" doc:"Absent for an addition."`
	After   string    `json:"after,omitempty" doc:"Absent for a removal."`
	Version uint64    `json:"version" wide:"1" doc:"Changes that were made together have the same version."`
}

// downloaded records the download of a backup in the audit trail, which exists only if users are stored. It implements
// api.Hooks.Downloaded.
func (a *API) downloaded(ctx context.Context, who api.Sender, file string) error {
	if a.Accounts == nil {
		return nil
	}
	return a.Accounts.NoteBackup(ctx, ActorOf(who), file, "downloaded")
}

// audit returns a page of the audit trail. Changes that were stored together, as one version, always appear on the same
// page. An import makes many changes at once, so its page can exceed the limit.
func audit(_ context.Context, e editor, in *auditIn) (page api.Page[AuditEntry], err error) {
	before, err := strconv.ParseUint(cmp.Or(in.Cursor, "0"), 10, 64)
	if err != nil {
		return page, api.BadRequest("cursor: does not belong to this list", "use the value of next from the previous page")
	}
	err = e.Audit(before, func(x accounts.Entry) bool {
		if len(page.Items) >= in.Limit {
			page.Next = strconv.FormatUint(x.Version+1, 10)
			return false
		}
		if x.More > 0 {
			x.Changes = append(x.Changes, accounts.Change{Of: "import", Name: fmt.Sprint(x.More, " more")})
		}
		for _, c := range x.Changes {
			if in.User == "" || (c.Of == "user" && c.Name == in.User) {
				page.Items = append(page.Items, AuditEntry{x.Time, x.Who, x.Address, c.Of, c.Name, c.Before, c.After, x.Version})
			}
		}
		return true
	})
	return page, err
}
