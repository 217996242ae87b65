package hextext

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestForms: each file of testdata has the same bytes in a form that people copy.
func TestForms(t *testing.T) {
	want, err := os.ReadFile("testdata/bytes")
	if err != nil {
		t.Fatal(err)
	}
	files, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if f.Name() == "bytes" || f.IsDir() {
			continue
		}
		text, err := os.ReadFile("testdata/" + f.Name())
		if err != nil {
			t.Fatal(err)
		}
		for _, lines := range []string{string(text), strings.ReplaceAll(string(text), "\n", "\r\n")} {
			blocks, err := Parse(lines)
			if err != nil || !bytes.Equal(bytes.Join(blocks, nil), want) {
				t.Errorf("%s: %v\ngot  %x\nwant %x", f.Name(), err, blocks, want)
			}
		}
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"c000":                                "[c000]",
		"0xc0":                                "[c0]",
		"c0 00\n\nd0 00":                      "[c000 d000]",
		"0000  c0 00   ..\n0000  d0 00   ..":  "[c000 d000]",
		"00000000  aa aa\n*\n00000008":        "[aaaaaaaaaaaaaaaa]",
		`\xc0\0`:                              "[c000]",
		`b'\xc0\x00A'`:                        "[c00041]",
		"1, 2, 254":                           "[0102fe]",
		"10, 12":                              "[1012]",
		"":                                    "no hexadecimal bytes in the text",
		"c0 0":                                `line 1: "0" has an odd number of digits`,
		"c0\nhello":                           `line 2: "hello" is not hexadecimal`,
		"0000  c0 00\n0010  d0 00":            "line 2: the offset 0010 does not follow the 2 bytes before it",
		"00000000: c000\n00000010: d000":      "line 2: the offset 00000010 does not follow the 2 bytes before it",
		"00000000: c000\nffffffffffff: d000 ": "line 2: the offset ffffffffffff is too large",
	} {
		blocks, err := Parse(text)
		got := fmt.Sprintf("%x", blocks)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	files, err := os.ReadDir("testdata")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		if b, err := os.ReadFile("testdata/" + file.Name()); err == nil {
			f.Add(string(b))
		}
	}
	f.Add("0000000 aa\n*\n3777777\n")
	f.Fuzz(func(t *testing.T, text string) {
		blocks, err := Parse(text)
		for _, b := range blocks {
			if err != nil || len(b) == 0 {
				t.Fatalf("%x, %v", blocks, err)
			}
		}
	})
}

func TestLimits(t *testing.T) {
	if _, err := Parse(strings.Repeat("0", maxLine+2)); err == nil || err.Error() != "line 1: it is longer than 8 MiB" {
		t.Errorf("a long line: %v", err)
	}
	const dump = "00000000  c0 00 c0 00 c0 00 c0 00  c0 00 c0 00 c0 00 c0 00\n*\n"
	if _, err := Parse(dump + "00000020\n" + dump + "04000000\n"); err == nil || err.Error() != "line 6: the offset 04000000 is too large" {
		t.Errorf("blocks that are too large together: %v", err)
	}
}
