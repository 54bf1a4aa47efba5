package keylimits

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// alone returns a function that starts a single-node cluster, always with the same data directory.
func (w *world) alone() (start func() *node, dir string) {
	w.members = []string{"a"}
	data := w.t.TempDir()
	return func() *node { return w.start(Deps{Name: "a", DataDir: data}) }, filepath.Join(data, "keys")
}

func TestAnHoursWindowOutlastsARestartAndEndsOnTime(t *testing.T) {
	for _, strict := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.limits = hourly(strict)
			start, _ := w.alone()
			a := start()
			a.send("k", 5)
			a.stop()
			time.Sleep(59 * time.Minute)
			a = start()
			a.expect("after a restart", "k", perHour-5)
			time.Sleep(61 * time.Second)
			a.expect("in the next window", "k", perHour)
		})
	}
}

func TestACrashLosesOnlyTheLastSeconds(t *testing.T) {
	inWorld(t, func(w *world) {
		start, dir := w.alone()
		a := start()
		a.send("k", 5)
		time.Sleep(saveEvery + time.Second)
		crashed := t.TempDir()
		if err := os.CopyFS(filepath.Join(crashed, "keys"), os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		a.Close()
		w.start(Deps{Name: "a", DataDir: crashed}).expect("after the crash", "k", perHour-5)
	})
}

func TestDamagedFilesCostOnlyWhatIsDamaged(t *testing.T) {
	const keys = 100
	for _, c := range []struct {
		name, file      string
		damage          func([]byte) []byte
		atLeast, atMost int // bounds on the number of keys that are still exhausted
	}{
		{"one bit", countsFile, func(b []byte) []byte { b[len(firstLine)+20] ^= 1; return b }, keys - 3, keys - 1},
		{"cut in half", countsFile, func(b []byte) []byte { return b[:len(b)/2] }, keys / 3, 2 * keys / 3},
		{"empty", countsFile, func([]byte) []byte { return nil }, 0, 0},
		{"a later version", countsFile, func(b []byte) []byte { return bytes.Replace(b, []byte("1\n"), []byte("2\n"), 1) }, 0, 0},
		{"the secret, which has a spare", "state.json", func([]byte) []byte { return nil }, keys, keys},
	} {
		inWorld(t, func(w *world) {
			start, dir := w.alone()
			a := start()
			for i := range keys {
				a.send(fmt.Sprint(i), perHour)
			}
			a.stop()
			path, left := filepath.Join(dir, c.file), filepath.Join(dir, countsFile+".123")
			b, err := os.ReadFile(path)
			if err != nil || os.WriteFile(path, c.damage(b), 0o600) != nil || os.WriteFile(left, b, 0o600) != nil {
				t.Fatal("cannot damage the file", err)
			}
			a, spent := start(), 0
			for i := range keys {
				spent += 1 - a.send(fmt.Sprint(i), 1)
			}
			if warned := strings.Contains(w.log.String(), "cannot read"); spent < c.atLeast || spent > c.atMost || warned != (c.file == countsFile) {
				t.Errorf("%s: %d keys are still spent; the log says %q", c.name, spent, w.log.String())
			}
			if _, err := os.Stat(left); err == nil {
				t.Errorf("%s: what an interrupted save left is still there", c.name)
			}
		})
	}
}

func TestADiskThatFailsRaisesAnAlarmAndStopsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		start, dir := w.alone()
		if err := os.WriteFile(dir, nil, 0o600); err != nil { // a file at this path prevents the creation of the directory
			t.Fatal(err)
		}
		a := start()
		a.expect("without a disk", "k", perHour)
		if got := a.alarmsAfter(saveEvery + time.Second); !slices.Equal(got, []api.AlarmKind{api.AlarmKeyDisk}) {
			t.Errorf("the alarms are %v", got)
		}
		if os.Remove(dir) != nil || a.alarmsAfter(saveEvery) != nil {
			t.Error("the alarm outlasts the repair")
		}
		a.stop()
		start().expect("after a restart", "k", 0)
	})
}

// The test data is in the first file format, which every later release must be able to read.
func TestTheFirstFormatIsRead(t *testing.T) {
	want := []replication.Saved{{Strict: true, Copy: count.Copy{ID: 7, Tag: 2, Used: 5, TTL: time.Minute, Level: 3, Persistent: true}}}
	for wall, left := range map[int64]time.Duration{1000: time.Minute, 31_000: 30 * time.Second, 0: time.Minute} {
		var got []replication.Saved
		err := readCounts(strings.NewReader(firstFormat), func() time.Time { return time.UnixMilli(wall) }, func(s []replication.Saved) { got = append(got, s...) })
		want[0].TTL = left
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("at %d ms: got %v, %v", wall, got, err)
		}
	}
}

const firstFormat = "subak key counts 1\n" +
	"\x26\x00\x00\x00\x09\x9c\x28\x8e\xe8\x03\x00\x00\x00\x00\x00\x00" +
	"\x07\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00\x00\x60\xea\x00\x00\x00\x00\x00\x00\x03\x01" +
	"\x08\x00\x00\x00\x20\xfb\xff\x04\xe8\x03\x00\x00\x00\x00\x00\x00"

func FuzzReadCounts(f *testing.F) {
	f.Add([]byte(firstFormat))
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = readCounts(bytes.NewReader(b), time.Now, func(saved []replication.Saved) {
			if slices.ContainsFunc(saved, func(s replication.Saved) bool { return s.TTL <= 0 }) {
				t.Errorf("a count has ended: %v", saved)
			}
		})
	})
}
