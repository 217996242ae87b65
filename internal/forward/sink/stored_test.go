package sink

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

func storedPostgres(t *testing.T, url string, pasted *tls.Config) *pgconn.Config {
	t.Helper()
	var entry yaml.Node
	if err := entry.Encode(map[string]any{"name": "a", "topics": "a", "postgres": map[string]any{"url": url}}); err != nil {
		t.Fatal(err)
	}
	c, err := ReadStored(&entry, pasted, nil)
	if err != nil {
		t.Fatal(err)
	}
	w, err := compile(c, nil).open(secret.Place{})
	if err != nil {
		t.Fatal(err)
	}
	return w.(*postgres).config
}

func TestStoredPostgresIgnoresTheEnvironment(t *testing.T) {
	facts := func() []any {
		c := storedPostgres(t, "postgres://ada@db.example", new(tls.Config))
		return []any{
			c.Host, c.Port, c.Database, c.User, c.Password, c.RuntimeParams, c.ConnectTimeout, len(c.Fallbacks), c.ValidateConnect == nil,
			c.TLSConfig.InsecureSkipVerify, c.TLSConfig.RootCAs == nil, len(c.TLSConfig.Certificates), c.SSLNegotiation, c.SSLCertMode,
			c.ChannelBinding, c.RequireAuth, c.MinProtocolVersion, c.MaxProtocolVersion,
		}
	}
	want := facts()
	home := t.TempDir()
	for name, text := range map[string]string{".pgpass": "*:*:*:*:filed\n", ".pg_service.conf": "[a]\npassword=filed\ndbname=filed\n"} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	missing := filepath.Join(home, "missing")
	for name, value := range map[string]string{
		"HOME": home, "PGPASSWORD": "set", "PGHOST": home, "PGPORT": "1", "PGDATABASE": "set", "PGUSER": "set", "PGSERVICE": "a",
		"PGSERVICEFILE": filepath.Join(home, ".pg_service.conf"), "PGOPTIONS": "-c a=b", "PGTZ": "UTC", "PGAPPNAME": "set",
		"PGSSLMODE": "disable", "PGSSLROOTCERT": missing, "PGSSLCERT": missing, "PGSSLKEY": missing, "PGSSLCERTMODE": "require",
		"PGSSLNEGOTIATION": "direct", "PGTARGETSESSIONATTRS": "standby", "PGCONNECT_TIMEOUT": "1", "PGCHANNELBINDING": "require",
		"PGREQUIREAUTH": "md5", "PGMINPROTOCOLVERSION": "3.2", "PGMAXPROTOCOLVERSION": "3.2",
	} {
		t.Setenv(name, value)
	}
	if got := facts(); !reflect.DeepEqual(got, want) || got[4] != "" {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func TestTLSOfStoredPostgres(t *testing.T) {
	withCA := &tls.Config{RootCAs: x509.NewCertPool()}
	for _, x := range []struct {
		url                  string
		pasted               *tls.Config
		verifies, mayBePlain bool
	}{
		{"postgres://a@db.example", new(tls.Config), true, false},
		{"postgres://a@db.example?sslmode=require", new(tls.Config), false, false},
		{"postgres://a@db.example?sslmode=require", withCA, true, false},
		{"postgres://a@db.example?sslmode=disable", new(tls.Config), false, true},
		{"postgres://a@localhost", new(tls.Config), false, true},
		{"postgres://a@localhost", withCA, true, false},
	} {
		c := storedPostgres(t, x.url, x.pasted)
		verifies := c.TLSConfig != nil && !c.TLSConfig.InsecureSkipVerify
		mayBePlain := c.TLSConfig == nil || len(c.Fallbacks) > 0
		if verifies != x.verifies || mayBePlain != x.mayBePlain {
			t.Errorf("%+v: it verifies: %t, it may be plain: %t", x, verifies, mayBePlain)
		}
	}
}
