package capture

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// maxWindow limits the memory for zstd, in bytes. The program zstd has the same limit.
const maxWindow = 128 << 20

// decompressor returns the function that decompresses a file with this beginning, or nil.
func decompressor(start []byte) func(io.Reader) (io.Reader, error) {
	switch {
	case hasAt(start, 0, "\x1F\x8B"):
		return func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }
	case hasAt(start, 0, "BZh"):
		return func(r io.Reader) (io.Reader, error) { return bzip2.NewReader(r), nil }
	case hasAt(start, 0, "\x28\xB5\x2F\xFD"):
		return func(r io.Reader) (io.Reader, error) { // without concurrency it starts no goroutine, and needs no Close
			return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		}
	}
	return nil
}

const convert = "convert it with `editcap FILE new.pcapng`, which comes with Wireshark"

// foreignFormats lists file formats that are recognized but not supported. Each entry gives an offset in the file, and
// the magic strings that identify the format at that offset.
var foreignFormats = []struct {
	at           int
	magic        []string
	what, advice string
}{
	{0, []string{"\xFD7zXZ\x00"}, "compressed with xz", "use `xz -dc FILE | myelin inspect`"},
	{0, []string{"\x04\x22\x4D\x18"}, "compressed with lz4", "use `lz4 -dc FILE | myelin inspect`"},
	{0, []string{"PK\x03\x04"}, "a zip archive", "unpack it with `unzip FILE`"},
	{0, []string{"7z\xBC\xAF\x27\x1C"}, "a 7z archive", "unpack it with `7z x FILE`"},
	{0, []string{"Rar!\x1A\x07"}, "a RAR archive", "unpack it with `unrar x FILE`"},
	{257, []string{"ustar\x00", "ustar  \x00"}, "a tar archive", "unpack it with `tar xf FILE`"},
	{0, []string{"GMBU", "RTSS"}, "a Microsoft Network Monitor capture", convert},
	{0, []string{"snoop\x00\x00\x00"}, "a snoop capture", convert},
	{0, []string{"TRSNIFF data", "XCP\x00"}, "a Sniffer or NetXRay capture", convert},
	{0, []string{"\x7Fver"}, "an OmniPeek capture", convert},
	{0, []string{"ObserverPktBuffer"}, "an Observer capture", convert},
	{0, []string{"iptrace "}, "an iptrace capture", convert},
	{0, []string{"\xAC\x01\x00\x1C", "\x1C\x00\x01\xAC", "\xAB\x01\x00\x1C", "\x1C\x00\x01\xAB"}, "Ixia's modified pcap", convert},
	{0, []string{"btsnoop\x00"}, "a Bluetooth log (btsnoop)", "capture on the broker's network"},
	{ // the first event, after the header of its buffer, from a system of 32 or 64 bits
		72, []string{"\x02\x00\x01\xC0", "\x02\x00\x02\xC0"}, "a Windows event trace (ETL)",
		"convert it with `pktmon etl2pcap FILE`, or with etl2pcapng if netsh wrote it",
	},
}

// Foreign checks whether the input has a known but unsupported format. If so, it returns an error that names the format
// and says how to convert it; otherwise it returns nil. It consumes no input, but blocks until it has 512 bytes or
// reaches the end of the file.
func Foreign(in *bufio.Reader) error {
	start, _ := in.Peek(512) // an error appears again
	for _, f := range foreignFormats {
		for _, magic := range f.magic {
			if hasAt(start, f.at, magic) {
				return fmt.Errorf("the file is %s: %s", f.what, f.advice)
			}
		}
	}
	return nil
}

func hasAt(b []byte, at int, magic string) bool {
	return at < len(b) && bytes.HasPrefix(b[at:], []byte(magic))
}
