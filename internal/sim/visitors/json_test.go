package visitors

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func readText(t *testing.T, text string) ([]Page, error) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "site.json")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadFile(name)
}

func TestRecordedPagesAreSortedAndStartAtZero(t *testing.T) {
	got, err := readText(t, "\ufeff[\r\n[0, 120, 80.5],\r\n[1700000000250, 1700000000000]]\r\n")
	want := []Page{{0, 80500 * time.Microsecond, 120 * time.Millisecond}, {0, 250 * time.Millisecond}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestABadFileOfPagesIsNamedWithItsFault(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"empty", " \n", "is empty"},
		{"no pages", "[]", "no list of pages"},
		{"an object", `{"log": {}}`, "no list of pages"},
		{"a trailing comma", "[\n[0],\n[0, 1,]\n]", "line 3 is not valid JSON"},
		{"cut off", "[[0, 1", "line 1 is not valid JSON"},
		{"one flat list", "[0, 120]", "page 1 is not a list of numbers"},
		{"a string", `[[0], [0, "5"]]`, "page 2 is not a list of numbers"},
		{"null", "[[0, null]]", "page 1 is not a list of numbers"},
		{"an empty page", "[[0], []]", "page 2 has no requests"},
		{"negative", "[[-1, 5]]", "negative time -1"},
		{"too long", "[[0, 1e300]]", "longer than 10 minutes"},
		{"too large", "[[0]]" + strings.Repeat(" ", fileBytesMax), "large"},
	} {
		if _, err := readText(t, c.text); err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "site.json") {
			t.Errorf("%s: got %v, want the file's name and %q", c.name, err, c.want)
		}
	}
}
