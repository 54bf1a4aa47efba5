package usage

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/subak-io/subak/internal/model/epoch"
)

var gold = Class{"api", "gold"}

func add(b *Totals, name string, used int64) {
	b.Add(gold, epoch.IDOf(name), Account{name, 1, used, 2, 3})
}

func TestAFloodOfNamesKeepsTheSumAndTheHeavyTenantsExact(t *testing.T) {
	b := New("2026-03", 100, true)
	for i := range 10_000 {
		add(b, fmt.Sprint("key", i), 1)
		add(b, fmt.Sprint("heavy", i%10), 5)
	}
	accounts, sum := b.Classes[gold], int64(0)
	for _, a := range accounts {
		sum += a.Used
	}
	if heavy := accounts[epoch.IDOf("heavy3")]; len(accounts) > 101 || sum != 60_000 || heavy.Used != 5000 {
		t.Errorf("%d accounts add up to %d; %+v", len(accounts), sum, heavy)
	}
}

func TestAnyNameIsWrittenHarmlesslyAndReadBack(t *testing.T) {
	for name, want := range map[string]string{
		"": "", "other": "other", "zoë@例.jp": "zoë@例.jp", "2001:db8::": "2001:db8::", "-1+1": "%2D1+1", "=A1": "%3DA1",
		"a,\"b\n": "a%2C%22b%0A", "\x1b[m\xff%": "%1B%5Bm%FF%25", "a\ufeffb": "a%EF%BB%BFb",
	} {
		b := New("2026-03", 1, true)
		add(b, "evicted", 1)
		add(b, name, 7)
		again, warning, err := readSheet(b.Month, b.CSV("ams"))
		if err != nil || warning != nil || !reflect.DeepEqual(b.Classes, again.Classes) || Field(name) != want {
			t.Errorf("%q: %v, %v\n%s", name, err, warning, b.CSV("ams"))
		}
		r, _ := decodeRecord(record{packed: b.pack()}.encode())
		if again, err = r.unpack(); err != nil || !reflect.DeepEqual(b.Classes, again.Classes) {
			t.Errorf("%q in a record: %v", name, err)
		}
	}
}

func TestShownNamesAreReadableAndCannotPassForOthers(t *testing.T) {
	for name, want := range map[string]string{
		"Acme, Inc. (EU)": "Acme, Inc. (EU)", "東京": "東京", "(unnamed)": "%28unnamed)", "=1": "%3D1", "a  b ": "a%20 b%20",
		"acme\u3164": "acme%E3%85%A4", "acme\ufe0f": "acme%EF%B8%8F", "a\x1b\n<\"%": "a%1B%0A%3C%22%25",
	} {
		if got := Printable(name); got != want {
			t.Errorf("%q is shown as %q, want %q", name, got, want)
		}
	}
}
