package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestLineEndsMayBeSplitBetweenReads(t *testing.T) {
	lines := NewLines(iotest.OneByteReader(strings.NewReader("\ufeffa line\r\nb\r\n\rc\nd")), 1<<10)
	for _, want := range []string{"a line\n", "b\n", "\n", "c\n", "d"} {
		if got, err := lines.Next(); err != nil || string(got) != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestAByteOrderMarkChoosesTheEncoding(t *testing.T) {
	const want = "é: 😀\n"
	for _, saved := range []string{want, "\ufeff" + want, textfiletest.UTF16(want), "\xfe\xff\x00\xe9\x00:\x00 \xd8\x3d\xde\x00\x00\n"} {
		if got, err := Read(iotest.OneByteReader(strings.NewReader(saved)), 1<<10); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
}

func TestOtherBytesReachTheParser(t *testing.T) {
	for _, text := range []string{"", "a", "caf\xe9", "a\x00:\x00", "PK\x03\x04", "\x1f\x8b\x08", "```yaml\na: 1\n```\n"} {
		if got, err := Read(strings.NewReader(text), 1<<10); err != nil || string(got) != text {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestTheBoundAppliesToTheFileAsItIsSaved(t *testing.T) {
	if _, err := Read(strings.NewReader(strings.Repeat("a", 1025)), 1<<10); err == nil || !strings.Contains(err.Error(), "larger than 1 KiB") {
		t.Errorf("got %v", err)
	}
	want := strings.Repeat("語", 511)
	if got, err := Read(strings.NewReader(textfiletest.UTF16(want)), 1<<10); err != nil || string(got) != want {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}

func TestALongLineIsRefusedBeforeItsEnd(t *testing.T) {
	r := io.MultiReader(strings.NewReader(strings.Repeat("a", 1<<20)), iotest.ErrReader(io.ErrNoProgress))
	if _, err := NewLines(r, 1<<10).Next(); err == nil || !strings.Contains(err.Error(), "line 1 is longer than 1 KiB") {
		t.Errorf("got %v", err)
	}
}
