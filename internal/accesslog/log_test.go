//go:build linux

package accesslog

import (
	"bufio"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func logTo(t *testing.T, path string) (l *Log, logged *strings.Builder) {
	logged = new(strings.Builder)
	l = New(Config{TenantID: lengthAsID, Log: slog.New(slog.NewTextHandler(logged, nil))})
	commit, _, err := l.Prepare(All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	t.Cleanup(l.Close)
	return l, logged
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantLines(t *testing.T, path string, want int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if got := lines(b); err != nil || got != int64(want) || want > 0 && b[0] != '{' {
		t.Errorf("%s has %d lines, want %d: %q, %v", filepath.Base(path), got, want, b, err)
	}
}

func TestLinesFollowEveryKindOfRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "logs")
		must(t, os.Mkdir(dir, 0o700))
		path := filepath.Join(dir, "access.log")
		l, logged := logTo(t, path)
		write := func() { l.Write(usual()); time.Sleep(batchTime); synctest.Wait() }
		write()
		for _, rotate := range []func(){
			func() { must(t, os.Rename(path, path+".1")) },
			func() { must(t, os.Rename(path, path+".2")); must(t, os.WriteFile(path, nil, 0o600)) },
			func() { must(t, os.Truncate(path, 0)) },
			func() { must(t, os.Remove(path)) },
		} {
			rotate()
			write()
			wantLines(t, path, 1)
		}
		wantLines(t, path+".1", 1)
		must(t, os.Rename(dir, dir+".old"))
		l.Write(usual())
		l.Close()
		wantLines(t, dir+".old/access.log", 2)
		if written, dropped := l.Counts(); written != 6 || dropped != 0 || !strings.Contains(logged.String(), "cannot be opened again") {
			t.Errorf("%d written, %d dropped, and it says %q", written, dropped, logged)
		}
	})
}

func TestAStalledReaderCausesCountedDropsAndBlocksNoRequest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(path, 0o600))
	if _, _, err := New(Config{}).Prepare(All, path); err == nil {
		t.Fatal("a pipe without a reader was opened")
	}
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	must(t, err)
	defer reader.Close()
	l, logged := logTo(t, path)
	const sent = 40_000
	for e, i := usual(), 0; i < sent; i++ {
		l.Write(e)
	}
	go l.Close()
	var read int64
	for s := bufio.NewScanner(reader); s.Scan(); read++ {
		if !json.Valid(s.Bytes()) {
			t.Fatalf("line %d is %q", read, s.Text())
		}
	}
	<-l.done
	if written, dropped := l.Counts(); written != read || dropped == 0 || written+dropped != sent || !strings.Contains(logged.String(), "does not keep up") {
		t.Errorf("%d read, %d written, %d dropped, and it says %q", read, written, dropped, logged)
	}
}

func TestAFullDiskIsCountedAndLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, logged := logTo(t, "/dev/full")
		for range 3 {
			l.Write(usual())
			time.Sleep(time.Second)
		}
		l.Close()
		if written, dropped := l.Counts(); written != 0 || dropped != 3 || strings.Count(logged.String(), "no space left") != 1 {
			t.Errorf("%d written, %d dropped, and it says %q", written, dropped, logged)
		}
	})
}

func TestAFloodOfRefusalsIsSampledAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "refused.log")
		l, _ := logTo(t, path)
		commit, _, err := l.Prepare(Refusals, path)
		must(t, err)
		commit()
		l.SetRefusalRate(10)
		const seconds, perSecond = 25, 2000
		for range seconds {
			for range perSecond {
				l.Write(&Entry{Listener: "web", Decision: Refused, Cause: "limit"})
			}
			l.Write(&Entry{Listener: "web", Decision: Refused, Cause: Unauthorized})
			time.Sleep(time.Second)
		}
		l.Close()

		text, err := os.ReadFile(path)
		must(t, err)
		logged, omitted, summaries := map[string]int64{}, int64(0), 0
		for line := range strings.Lines(string(text)) {
			var e struct {
				Cause   string
				Omitted int64
			}
			must(t, json.Unmarshal([]byte(line), &e))
			if e.Omitted > 0 {
				omitted, summaries = omitted+e.Omitted, summaries+1
			} else {
				logged[e.Cause]++
			}
		}
		if logged["limit"] != 1000+10*(seconds-1) || logged[Unauthorized] != seconds {
			t.Errorf("lines by cause: %v", logged)
		}
		if logged["limit"]+omitted != seconds*perSecond || l.Omitted() != omitted || summaries != 3 {
			t.Errorf("%d summaries count %d refusals, and the metric %d", summaries, omitted, l.Omitted())
		}
	})
}

func TestAFloodOfOneClassHidesNoRefusalOfAnother(t *testing.T) {
	for field, refusal := range map[string]func(class string) *Entry{
		"class":     func(class string) *Entry { return &Entry{Decision: Refused, Budget: "api", Class: class} },
		"key_class": func(class string) *Entry { return &Entry{Decision: Refused, KeyLimit: "site", KeyClass: class} },
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "refused.log")
			l, _ := logTo(t, path)
			commit, _, err := l.Prepare(Refusals, path)
			must(t, err)
			commit()
			l.SetRefusalRate(1)
			for range 20 {
				for range 200 {
					l.Write(refusal("free"))
				}
				l.Write(refusal("paid"))
				time.Sleep(time.Second)
			}
			l.Close()

			text, err := os.ReadFile(path)
			must(t, err)
			logged, omitted := map[any]float64{}, map[any]float64{}
			for line := range strings.Lines(string(text)) {
				var e map[string]any
				must(t, json.Unmarshal([]byte(line), &e))
				if n, summary := e["omitted"].(float64); summary {
					omitted[e[field]] += n
				} else {
					logged[e[field]]++
				}
			}
			if logged["paid"] != 20 || logged["free"] != 119 || omitted["free"] != 4000-119 {
				t.Errorf("by %s: logged %v, omitted %v", field, logged, omitted)
			}
		})
	}
}

func TestSamplingEvictsTheNamesOfEarlierConfigurations(t *testing.T) {
	s, now := sampler{interval: time.Second}, time.Now()
	for range 101 {
		s.keeps(now, &Entry{Listener: "flooded"})
	}
	for range 50 {
		now = now.Add(time.Hour)
		s.keeps(now, &Entry{Listener: now.String()})
	}
	if summaries := s.summarize(now); len(s.kinds) != 2 || len(summaries) != 1 {
		t.Errorf("%d kinds and %d summaries, want 2 and 1", len(s.kinds), len(summaries))
	}
}

func TestALogOfAllRequestsIsNotSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "access.log")
		l, _ := logTo(t, path)
		l.SetRefusalRate(1)
		for range 500 {
			l.Write(&Entry{Decision: Refused})
		}
		l.Close()
		wantLines(t, path, 500)
	})
}
