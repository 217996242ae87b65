package sink

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// FuzzOmittedParts checks that readURL and the driver agree on which parts a URL has. Otherwise a stored sink would
// take a part from the environment. It connects to nothing.
func FuzzOmittedParts(f *testing.F) {
	for _, user := range []string{"", "@", "u@", ":@", "u:@", "u@x@", "u%3Ap@"} {
		for _, hosts := range strings.Split(" h h: :1 h:1 , :,: a,b a:1,b [::1] [::1]: [::1]:1 a,[::1] [::1],b:1 [::1,::2]", " ") {
			f.Add(user + hosts)
			f.Add(user + hosts + "/d")
		}
	}
	keys := []string{"host", "port", "user", "database", "password"}
	f.Fuzz(func(t *testing.T, rest string) {
		u, err := postgresSettings{URL: "postgres://" + rest}.readURL(false)
		if err != nil {
			return
		}
		for i, key := range keys {
			others := append(slices.Delete(slices.Clone(keys), i, i+1), "sslcertmode")
			// The invalid sslcertmode ends the parse before the driver opens a file.
			_, err := pgconn.ParseConfigWithOptions(u.base+"?sslcertmode=none", pgconn.ParseConfigOptions{ConnStringAllowedKeys: others})
			isOmitted := strings.Contains(err.Error(), "invalid sslcertmode")
			if isOmitted != (u.omitted.Has(key) || key == "password") {
				t.Errorf("%s: the driver says %v, but these are omitted: %v", key, err, u.omitted)
			}
		}
	})
}
