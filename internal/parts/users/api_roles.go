package users

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// StoredRole is a role in the store.
type StoredRole struct {
	Name    string `json:"name"`
	Rules   string `json:"rules" doc:"The role's rules as a JSON list."`
	Version uint64 `json:"version" wide:"1"`
}

func roles(_ context.Context, e editor, in *api.Paging) (page api.Page[StoredRole], err error) {
	from, err := api.ParseCursor[api.ListCursor](in.Cursor)
	if err != nil {
		return page, err
	}
	for _, r := range e.Roles() {
		if len(page.Items) == in.Limit {
			page.Next = api.ListCursor{ID: page.Items[in.Limit-1].Name}.String()
			break
		}
		if r.Name > from.ID {
			page.Items = append(page.Items, StoredRole{r.Name, r.Rules, r.Version})
		}
	}
	return page, nil
}

type roleIn struct {
	Role string `path:"role" json:"-" doc:"Name of the role."`
}

type setRoleIn struct {
	roleIn
	Rules  api.FileParam `json:"rules" use:"req" doc:"The rules: a list in YAML or JSON, as in the ACL file, without users, roles and conditions."`
	DryRun bool          `json:"dry_run,omitempty" doc:"Only check the rules and list the subscriptions that would be removed."`
	versionIn
}

// RoleChange describes the effect of changing a role's access rules.
type RoleChange struct {
	Role     string              `json:"role"`
	Stored   bool                `json:"stored" doc:"False after a dry run."`
	Ending   int                 `json:"ending" doc:"Number of subscriptions removed, including those of offline clients."`
	Waiting  int                 `json:"waiting" doc:"Messages queued for the affected sessions. Messages for a removed subscription are not delivered."`
	Some     []EndedSubscription `json:"subscriptions" doc:"The first 100 removed subscriptions."`
	Warnings []string            `json:"warnings,omitempty" doc:"Denials that probably match nothing."`
}

// EndedSubscription is a subscription that new rules do not allow.
type EndedSubscription struct {
	ClientID string `json:"client_id"`
	User     string `json:"user"`
	Filter   string `json:"filter"`
}

func setRole(ctx context.Context, e editor, in *setRoleIn) (RoleChange, error) {
	c := RoleChange{Role: in.Role, Stored: !in.DryRun, Some: []EndedSubscription{}}
	rules, err := in.Rules.Text("rules")
	if err != nil {
		return c, err
	}
	after, err := e.SetRole(ctx, e.by, in.Role, rules, uint64(in.Version), true)
	if err != nil {
		return c, err
	}
	c.Warnings = accounts.Warnings(after.LintRole(in.Role))
	lost := lossesOf(e.server.Broker(), after)
	c.Ending = lost.subscriptions
	c.Waiting = lost.waiting
	c.Some = append(c.Some, lost.first...)
	if !in.DryRun {
		_, err = e.SetRole(ctx, e.by, in.Role, rules, uint64(in.Version), false)
	}
	return c, err
}

func removeRole(ctx context.Context, e editor, in *roleIn) (api.RemovedName, error) {
	return api.RemovedName{Removed: in.Role}, e.RemoveRole(ctx, e.by, in.Role)
}
