package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// shop has one fault of each kind that its tests notice, and one that they do not.
const shop = `package shop

import "errors"

const most = max(1, 2)

type flag bool

func Price(n int, member, sale bool, err error) int {
	if err != nil || errors.Is(err, errors.ErrUnsupported) {
		return 0
	}
	if min(n, most) > 1 && member {
		n--
	}
	switch {
	case n > 100:
		return max(n,
			200)
	case sale || n == 7:
		return 1
	}
	for n > 5 {
		n--
	}
	return n
}

func Both(a, b flag) flag { return a && b }
`

const shopTest = `package shop

import "testing"

func TestPrice(t *testing.T) {
	if Price(2, true, false, nil) != 1 || Price(2, false, false, nil) != 2 || Price(3, false, true, nil) != 1 {
		t.Fail()
	}
	Price(6, false, false, nil)
}

func TestBroken(t *testing.T) { Price(7, false, false, nil); t.Fail() }
`

const tillTest = `package till

import (
	"testing"

	"example.com/m/shop"
)

func TestLargeOrder(t *testing.T) {
	if shop.Price(101, false, false, nil) != 200 {
		t.Fail()
	}
}
`

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func newModule(t *testing.T) options {
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module example.com/m\ngo 1.27\n", "shop/shop.go": shop, "shop/shop_test.go": shopTest, "till/till_test.go": tillTest} {
		writeFile(t, dir, name, text)
	}
	return options{dir: dir, patterns: []string{"./..."}, distance: 1, budget: time.Hour}
}

func TestOnlyTheFaultsThatNoTestNoticesAreListed(t *testing.T) {
	o := newModule(t)
	var out, progress strings.Builder
	if err := run(t.Context(), o, &out, &progress); err != nil {
		t.Fatal(err)
	}
	const want = `shop/shop.go:13: min(n, most) > 1 is true (it changes no value in any test)
shop/shop.go:13: min(n, most) takes the other extreme (tests that pass: 2)
shop/shop.go:20: n == 7 is false (it changes no value in any test)
shop/shop.go:23: n > 5 is false (tests that pass: 1)
faults: the tests notice 6 of 10
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
	if !strings.Contains(progress.String(), "without a fault: example.com/m/shop TestBroken") {
		t.Errorf("a test that always fails must be named:\n%s", &progress)
	}
	if text, _ := os.ReadFile(filepath.Join(o.dir, "shop/shop.go")); string(text) != shop {
		t.Error("the source has changed")
	}
}

func TestSinceTakesChangedLinesAndNewFiles(t *testing.T) {
	o := newModule(t)
	if _, err := output(t.Context(), o.dir, "sh", "-ec", "git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm first"); err != nil {
		t.Fatal(err)
	}
	writeFile(t, o.dir, "shop/shop.go", strings.NewReplacer("n > 5", "n > 6", "\t\treturn 1\n", "").Replace(shop))
	writeFile(t, o.dir, "till/till.go", "package till\n\nfunc Due(n int) int { return max(n, 0) }\n")
	o.since = "HEAD"
	m, err := readModule(t.Context(), o.dir)
	if err != nil {
		t.Fatal(err)
	}
	faults, err := chooseFaults(t.Context(), m, o)
	var got []string
	for _, f := range faults {
		got = append(got, f.change)
	}
	if want := []string{"n > 6 is false", "max(n, 0) takes the other extreme"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}

func TestAnEarlierListSelectsItsFaultsAfterTheLinesHaveMoved(t *testing.T) {
	o := newModule(t)
	writeFile(t, o.dir, "list", `shop/shop.go:3: min(n, most) takes the other extreme (tests that pass: 2)
till/till.go:20: n == 7 is false (it changes no value in any test)
faults: the tests notice 8 of 10
`)
	o.among = filepath.Join(o.dir, "list")
	m, err := readModule(t.Context(), o.dir)
	if err != nil {
		t.Fatal(err)
	}
	faults, err := chooseFaults(t.Context(), m, o)
	if err != nil || len(faults) != 1 || faults[0].change != "min(n, most) takes the other extreme" {
		t.Errorf("got %v and the error %v, want the one listed fault of shop.go", faults, err)
	}
}

func TestASampleHasOneFaultOfEachLineThatItDraws(t *testing.T) {
	var faults []*fault
	for i := range 300 {
		faults = append(faults, &fault{place: line{"a.go", i / 3}})
	}
	draw := func(n int, seed uint64) []*fault { return sample(faults, n, rand.New(rand.NewPCG(seed, 0))) }
	for n, want := range map[int]int{10: 10, 1000: 100} {
		if lines := slices.CompactFunc(draw(n, 1), func(a, b *fault) bool { return a.place == b.place }); len(lines) != want {
			t.Errorf("a sample of %d has %d lines, want %d", n, len(lines), want)
		}
	}
	if !slices.Equal(draw(10, 1), draw(10, 1)) || slices.Equal(draw(10, 1), draw(10, 2)) {
		t.Error("the seed must decide the sample")
	}
}
