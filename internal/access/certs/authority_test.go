package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// records are Records in memory.
type records struct {
	values   map[string][]byte
	versions map[string]uint64
	before   func() error // runs once, before the next Put, which fails with its error
	used     bool
}

func (r *records) HasUsers() (bool, error) { return r.used, nil }

func newRecords() *records {
	return &records{values: map[string][]byte{}, versions: map[string]uint64{}}
}

func (r *records) Get(name string) ([]byte, uint64, error) {
	return r.values[name], r.versions[name], nil
}

func (r *records) Put(_ context.Context, name string, value []byte, version uint64) error {
	if f := r.before; f != nil {
		r.before = nil
		if err := f(); err != nil {
			return err
		}
	}
	if r.versions[name] != version {
		return errors.New("stale")
	}
	r.values[name], r.versions[name] = value, version+1
	return nil
}

func authorityFor(node string, names ...string) *Authority {
	return NewAuthority(AuthorityOptions{
		ECDSA: true, Node: node, Names: func() []string { return names }, Logger: slog.New(slog.DiscardHandler),
	})
}

// TestAuthorityRenews starts an authority again and again with the same records.
func TestAuthorityRenews(t *testing.T) {
	r := newRecords()
	start := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	var last *x509.Certificate
	var firstRoot string
	for _, x := range []struct {
		what    string
		day     int
		address string
		renewed bool
	}{
		{what: "the first start", address: "192.0.2.1", renewed: true},
		{what: "half a year later", day: 180, address: "192.0.2.1"},
		{what: "another address", day: 181, address: "2001:db8::2", renewed: true},
		{what: "an early clock", day: -9000, address: "2001:db8::2"},
		{what: "two months before the end", day: 481, address: "2001:db8::2", renewed: true},
		{what: "after 38 years", day: 38 * 365, address: "2001:db8::2", renewed: true},
	} {
		a := authorityFor("", x.address, "broker.lan")
		now := start.AddDate(0, 0, x.day)
		err := a.renew(t.Context(), r, now)
		c, root := a.Issued()
		if c == nil || err != nil || c.Equal(last) == x.renewed {
			t.Fatalf("%s: error %v, certificate %t, the same %t", x.what, err, c != nil, c.Equal(last))
		}
		if last == nil {
			firstRoot = root
		} else if root != firstRoot || !slices.Equal(c.RawSubjectPublicKeyInfo, last.RawSubjectPublicKeyInfo) {
			t.Errorf("%s: the authority or the key has changed", x.what)
		}
		last = c
		if !x.renewed {
			continue
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(root))
		for _, at := range []time.Time{now.Add(-time.Hour), now.AddDate(1, 0, 0)} {
			if _, err := c.Verify(x509.VerifyOptions{Roots: roots, DNSName: x.address, CurrentTime: at}); err != nil {
				t.Errorf("%s: %v", x.what, err)
			}
		}
		if !slices.Equal(c.DNSNames, []string{x.address, "broker.lan"}) {
			t.Errorf("%s: the host names are %v", x.what, c.DNSNames)
		}
	}
}

// TestAuthorityWithWrongClock checks that devices accept the certificate whichever of two starts had the wrong clock.
func TestAuthorityWithWrongClock(t *testing.T) {
	early := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	late := early.AddDate(10, 0, 0)
	r := newRecords()
	start := func(now time.Time, validAt ...time.Time) *x509.Certificate {
		t.Helper()
		a := authorityFor("", "broker.lan")
		if err := a.renew(t.Context(), r, now); err != nil {
			t.Fatal(err)
		}
		c, root := a.Issued()
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(root))
		for _, at := range validAt {
			if _, err := c.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: at}); err != nil {
				t.Errorf("after a start at %v: %v", now, err)
			}
		}
		return c
	}
	start(late)
	if both := start(early, early, late); !start(early.Add(time.Hour)).Equal(both) {
		t.Error("it renews at each check")
	}
	// Some clients refuse certificates that last for years.
	for _, now := range []time.Time{early.AddDate(0, 9, 0), late} {
		if c := start(now, now); !c.NotAfter.Equal(now.AddDate(1, 0, 0)) {
			t.Errorf("at %v the certificate lasts until %v", now, c.NotAfter)
		}
	}
}

// checkAccepted checks that a device with the right time accepts the server's certificate.
func checkAccepted(t *testing.T, a *Authority, address string, at time.Time) *x509.Certificate {
	t.Helper()
	c, root := a.Issued()
	if c == nil {
		t.Fatalf("got no certificate, want one for %s", address)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root))
	if _, err := c.Verify(x509.VerifyOptions{Roots: roots, DNSName: address, CurrentTime: at}); err != nil {
		t.Errorf("a device refuses the certificate for %s: %v", address, err)
	}
	return c
}

// TestAuthorityBeforeTheClockIsSet checks that devices get in while the address changes and the clock is behind.
func TestAuthorityBeforeTheClockIsSet(t *testing.T) {
	right := time.Date(2030, time.March, 1, 0, 0, 0, 0, time.UTC)
	unset := time.Unix(0, 0)
	behind := right.AddDate(-2, 0, 0)
	r := newRecords()
	for _, x := range []struct {
		clock   time.Time
		address string
	}{
		{unset, "192.0.2.1"}, {right, "192.0.2.1"},
		{unset, "192.0.2.2"}, {right, "192.0.2.2"},
		{behind, "127.0.0.1"}, {behind, "192.0.2.2"}, {right, "192.0.2.2"},
	} {
		a := authorityFor("", x.address)
		if err := a.renew(t.Context(), r, x.clock); err != nil {
			t.Fatal(err)
		}
		c := checkAccepted(t, a, x.address, right)
		if want := right.AddDate(1, 0, 0); x.clock.Equal(right) && !c.NotAfter.Equal(want) {
			t.Errorf("with the right time the certificate lasts until %v, want %v", c.NotAfter, want)
		}
	}
}

func TestAuthorityOnFullDisk(t *testing.T) {
	now := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	r := newRecords()
	if err := authorityFor("", "192.0.2.1", "127.0.0.1").renew(t.Context(), r, now); err != nil {
		t.Fatal(err)
	}
	a := authorityFor("", "192.0.2.2")
	r.before = func() error { return errors.New("full") }
	if err := a.renew(t.Context(), r, now); !errors.Is(err, errNotStored) {
		t.Errorf("got %v, want %v", err, errNotStored)
	}
	c := checkAccepted(t, a, "192.0.2.2", now)
	if err := a.renew(t.Context(), r, now); err != nil || !slices.Equal(r.values["servers/"], c.Raw) {
		t.Errorf("with room on the disk: got the error %v, want the certificate in use to be stored", err)
	}
	if got := a.FirstAddresses(); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("got the first addresses %v, want 192.0.2.1", got)
	}
}

// slowRecords let a minute pass before each write, as a small processor does while it creates keys.
type slowRecords struct{ *records }

func (r slowRecords) Get(name string) ([]byte, uint64, error) {
	<-time.After(time.Minute)
	return r.records.Get(name)
}

func (r slowRecords) Put(ctx context.Context, name string, value []byte, version uint64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return r.records.Put(ctx, name, value, version)
}

func TestAuthorityOnSlowMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := authorityFor("", "192.0.2.1")
		a.Start(t.Context(), slowRecords{newRecords()}, nil)
		checkAccepted(t, a, "192.0.2.1", earliest())
	})
}

// TestJoinAuthority checks whose keys remain when a broker joins a cluster.
func TestJoinAuthority(t *testing.T) {
	now := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	for _, x := range []struct {
		what                                   string
		brokerAge                              time.Duration // how much older its keys are
		brokerUsed, clusterUsed, raced, theirs bool
	}{
		{what: "only the broker has users", brokerAge: -time.Hour, brokerUsed: true},
		{what: "a node creates keys meanwhile", brokerUsed: true, raced: true},
		{what: "only the cluster has users", brokerAge: time.Hour, clusterUsed: true, theirs: true},
		{what: "no users, and older keys", brokerAge: time.Hour},
		{what: "no users, and newer keys", brokerAge: -time.Hour, theirs: true},
		{what: "both have users", brokerAge: time.Hour, brokerUsed: true, clusterUsed: true, theirs: true},
	} {
		broker := newRecords()
		cluster := newRecords()
		node := authorityFor("n", "n.lan")
		broker.used, cluster.used = x.brokerUsed, x.clusterUsed
		err := authorityFor("", "a.lan").renew(t.Context(), broker, now.Add(-x.brokerAge))
		if create := func() error { return node.renew(t.Context(), cluster, now) }; x.raced {
			cluster.before = create
		} else if err = errors.Join(err, create()); err != nil {
			t.Fatal(err)
		}
		err = JoinAuthority(t.Context(), broker, cluster)
		if err != nil || slices.Equal(broker.values["keys"], cluster.values["keys"]) == x.theirs {
			t.Errorf("%s: error %v, and the cluster should have kept its keys: %t", x.what, err, x.theirs)
		}
		// After an interruption the cluster may have the broker's users already.
		cluster.used = true
		if !x.theirs && JoinAuthority(t.Context(), broker, cluster) != nil {
			t.Errorf("%s: it cannot be repeated", x.what)
		}
	}
}

// TestAuthorityOfCluster checks that nodes that start together agree on the keys, and keep their own names.
func TestAuthorityOfCluster(t *testing.T) {
	r := newRecords()
	now := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	a := authorityFor("a", "a.lan")
	b := authorityFor("b", "b.lan")
	r.before = func() error { return b.renew(t.Context(), r, now) }
	if err := errors.Join(a.renew(t.Context(), r, now), b.renew(t.Context(), r, now)); err != nil {
		t.Fatal(err)
	}
	ofA, rootOfA := a.Issued()
	ofB, rootOfB := b.Issued()
	if rootOfA != rootOfB || !slices.Equal(ofA.RawSubjectPublicKeyInfo, ofB.RawSubjectPublicKeyInfo) {
		t.Error("the nodes have different keys")
	}
	if err := errors.Join(ofA.VerifyHostname("a.lan"), ofB.VerifyHostname("b.lan")); err != nil || r.versions["servers/b"] != 1 {
		t.Errorf("%v, after %d certificates for b", err, r.versions["servers/b"])
	}
}
