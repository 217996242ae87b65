package yamlfile

import (
	"io/fs"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// allKinds has a setting of each kind.
type allKinds struct {
	Text     string            `key:"text"`
	Word     uint8             `key:"word" words:"a b"`
	Words    []string          `key:"words" words:"a b"`
	On       bool              `key:"on"`
	Count    uint8             `key:"count" range:"0..200"`
	Fraction float64           `key:"fraction"`
	Size     int32             `key:"size,bytes"`
	Wait     time.Duration     `key:"wait"`
	Seconds  uint16            `key:"seconds,seconds"`
	Mode     fs.FileMode       `key:"mode,digits"`
	Files    []string          `key:"files,file"`
	Networks []netip.Prefix    `key:"networks"`
	Labels   map[string]string `key:"labels"`
	Until    time.Time         `key:"until"`
	Keep     struct {
		Days int `key:"days"`
	} `section:"keep"`
}

func TestSpellingsOfSections(t *testing.T) {
	for text, want := range map[string]int{
		"labels: &a {days: 3}\nkeep: *a":                3,
		"labels: &a {days: 3}\nkeep: {<<: *a}":          3,
		"labels: &a {days: 3}\nkeep: {days: 4, <<: *a}": 4,
		"labels: &a\nkeep: *a":                          0,
		"keep: ''":                                      0,
	} {
		root, _ := Parse("f.yaml", []byte(text), 1)
		var got allKinds
		if faults := Fill("f.yaml", root, &got); faults != nil || got.Keep.Days != want {
			t.Errorf("%q: got %d, want %d: %v", text, got.Keep.Days, want, faults)
		}
	}
}

// TestAliasOfEmptyText checks that such a value is not skipped. In an access rule it may be meant as a restriction.
func TestAliasOfEmptyText(t *testing.T) {
	root, _ := Parse("f.yaml", []byte("text: &a ''\non: *a"), 1)
	if got := Fill("f.yaml", root, new(allKinds)).Error(); got != `f.yaml:2: on: expected true or false, got ""` {
		t.Errorf("got %q, want a fault in line 2 that asks for true or false", got)
	}
}

func TestValueWithTag(t *testing.T) {
	root, _ := Parse("f.yaml", []byte("!secret 123"), 1)
	password := setting.Key{Name: "password", Kind: setting.Texts, Tag: `key:",digits"`}
	texts, faults := Texts("f.yaml", password, root)
	if len(texts) != 1 || texts[0] != "123" {
		t.Errorf("got %q with faults %v, want the single text 123", texts, faults)
	}
	root, _ = Parse("f.yaml", []byte("!secret"), 1)
	if _, faults = Texts("f.yaml", password, root); !strings.Contains(faults.Error(), "needs quotes") {
		t.Errorf("the fault does not name the cause: %v", faults)
	}
}

// FuzzFill checks that each fault has a place, and that each single value is valid and the same after Format and Set.
func FuzzFill(f *testing.F) {
	f.Add("text: &a x\nword: b\nwords: [b, a]\non: yes\ncount: 0x10\nfraction: 1e-2\nfiles: [*a, 1]")
	f.Add("size: 64KiB\nwait: 1h30m\nseconds: 2m\nmode: 0660\nnetworks: [10.0.0.0/8, '::1']\nuntil: 2030-01-01T00:00:00Z")
	f.Add("labels: &a {days: 3}\nkeep: {<<: *a, dayz: !!binary /w==}\ncount: 201")
	f.Add("keep: &a {<<: *a}\nfiles: &b [*b]\n? [x]\n: !tag y")
	keys := setting.Keys(reflect.TypeFor[allKinds]())
	f.Fuzz(func(t *testing.T, text string) {
		root, _ := Parse("f.yaml", []byte(text), 1)
		if root == nil {
			return
		}
		var got, again allKinds
		for _, x := range Fill("f.yaml", root, &got) {
			if x.Where != "f.yaml" || x.Line < 1 || x.What == "" {
				t.Errorf("incomplete fault: %#v", x)
			}
		}
		for _, k := range keys {
			if k.Kind == setting.Other || k.Kind == setting.Texts {
				continue
			}
			v := k.Format(&got)
			if what, _ := k.Set(&again, v); what != "" || k.Format(&again) != v {
				t.Errorf("%s: %q is read as %q: %s", k.Name, v, k.Format(&again), what)
			}
		}
	})
}

func TestFillerReadsTagsOnce(t *testing.T) {
	root, _ := Parse("f.yaml", []byte("text: x"), 1)
	var f Filler
	first := testing.AllocsPerRun(10, func() { _ = Fill("f.yaml", root, new(allKinds)) })
	if later := testing.AllocsPerRun(10, func() { _ = f.Fill("f.yaml", root, new(allKinds)) }); later > first/2 {
		t.Errorf("%v allocations for the first mapping, %v for later ones", first, later)
	}
}

func TestWordsInAnyCase(t *testing.T) {
	var got struct {
		Level      string   `key:"level" words:"debug info"`
		Algorithms []string `key:"algorithms" words:"HS256 EdDSA"`
	}
	root, _ := Parse("f.yaml", []byte("level: INFO\nalgorithms: [hs256, EDDSA]"), 1)
	faults := Fill("f.yaml", root, &got)
	if faults != nil || got.Level != "info" || strings.Join(got.Algorithms, " ") != "HS256 EdDSA" {
		t.Errorf("got %v with faults %v, want info, HS256 and EdDSA", got, faults)
	}
	root, _ = Parse("f.yaml", []byte("words: [a, A]"), 1)
	if faults = Fill("f.yaml", root, new(allKinds)); !strings.Contains(faults.Error(), "appears twice") {
		t.Errorf("got the faults %v, want one about a repeated word", faults)
	}
}

func TestSpellingsOfTimes(t *testing.T) {
	evening := time.Date(2027, 12, 24, 20, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2027-12-24 20:00:00Z":       evening,
		"2027-12-24t20:00:00z":       evening,
		"2027-12-24T20:00:00+0000":   evening,
		"2027-12-24 21:00:00+01:00":  evening,
		"2027-12-24 21:00:00.000+01": evening,
		"2027-12-24 15:00:00 -0500":  evening,
		"2027-12-24":                 time.Date(2027, 12, 24, 0, 0, 0, 0, time.Local),
		"2027-12-24 20:00:00":        time.Date(2027, 12, 24, 20, 0, 0, 0, time.Local),
		"2027-12-24T20:00:00":        {},
		"2027-12-24 20:00:00 CST":    {},
	} {
		root, _ := Parse("f.yaml", []byte("until: "+text), 1)
		var got allKinds
		if faults := Fill("f.yaml", root, &got); !got.Until.Equal(want) || (faults != nil) != want.IsZero() {
			t.Errorf("%s: got %v with faults %v, want %v", text, got.Until, faults, want)
		}
	}
}
