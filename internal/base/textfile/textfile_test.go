package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestLineEndsMayBeSplitBetweenReads(t *testing.T) {
	lines := NewLines(iotest.OneByteReader(strings.NewReader("\ufeffa line longer than the head\r\nb\r\n\rc\nd")), 1<<10)
	for _, want := range []string{"a line longer than the head\n", "b\n", "\n", "c\n", "d"} {
		if got, err := lines.Next(); err != nil || string(got) != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestOtherFormatsAreRefusedByName(t *testing.T) {
	for text, want := range map[string]string{
		textfiletest.UTF16("a: 1"):     "is UTF-16",
		textfiletest.UTF16("a: 1")[2:]: "UTF-16",
		"\xff\xfe\x00\x00a":            "UTF-32",
		"PK\x03\x04":                   ".xlsx",
		"\x1f\x8b\x08":                 "gzip",
		"\x30\x82\x01":                 "DER",
		strings.Repeat("a", 1025):      "larger than 1 KiB",
	} {
		if _, err := Read(strings.NewReader(text), 1<<10); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.10q: got %v, want %q", text, err, want)
		}
	}
}

func TestALongLineIsRefusedBeforeItsEnd(t *testing.T) {
	r := io.MultiReader(strings.NewReader(strings.Repeat("a", 1<<20)), iotest.ErrReader(io.ErrNoProgress))
	if _, err := NewLines(r, 1<<10).Next(); err == nil || !strings.Contains(err.Error(), "line 1 is longer than 1 KiB") {
		t.Errorf("got %v", err)
	}
}
