package logqueue

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHandlerWritesWhatItWouldWithoutTheQueue(t *testing.T) {
	write := func(log *slog.Logger) {
		names, counts, raw := []string{"a"}, map[string]int{"a": 1}, []byte("a")
		point := &struct{ X int }{1}
		derived := log.With("names", names).WithGroup("group").With("point", point)
		for i := range 200 {
			derived.Info("line", "i", i, "names", names, "raw", raw, slog.Group("inner", "counts", counts), "point", point)
			log.Warn("values", "err", errors.New("no"), "addr", netip.IPv6Loopback(), "month", time.May, "none", nil, "nil", (*url.URL)(nil), "level", slog.LevelInfo)
			log.Debug("hidden")
			names[0] += "a"
			counts["a"]++
			raw[0]++
			point.X++
		}
	}
	options := &slog.HandlerOptions{AddSource: true}
	for name, handlerOf := range map[string]func(io.Writer) slog.Handler{
		"text": func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, options) },
		"json": func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, options) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got, want bytes.Buffer
				write(slog.New(handlerOf(&want)))
				q := New(handlerOf(&got))
				write(q.Logger())
				q.Close()
				q.Logger().Error("late")
				q.Close()
				if got.String() != want.String() {
					t.Errorf("got %d bytes, want %d:\n%.900s\n\n%.900s", got.Len(), want.Len(), &got, &want)
				}
			})
		})
	}
}

// blocked is a handler whose methods all wait until the channel is closed.
type blocked chan struct{}

func (b blocked) Enabled(context.Context, slog.Level) bool  { <-b; return true }
func (b blocked) Handle(context.Context, slog.Record) error { <-b; return nil }
func (b blocked) WithAttrs([]slog.Attr) slog.Handler        { <-b; return b }
func (b blocked) WithGroup(string) slog.Handler             { <-b; return b }

func TestABlockedHandlerDelaysOnlyClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler, began := make(blocked), time.Now()
		defer close(handler)
		q := New(handler)
		for range 2 * size {
			q.Logger().With("a", 1).WithGroup("b").Info("a line")
		}
		q.Close()
		if took := time.Since(began); took != closeMax {
			t.Errorf("it took %v, want %v", took, closeMax)
		}
	})
}

func TestDroppedLinesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe() // writes block until the test reads
		q := New(slog.NewTextHandler(w, nil))
		q.Logger().Info("first")
		synctest.Wait()
		for range size + 7 {
			q.Logger().Info("a line")
			q.Logger().Debug("takes no room")
		}
		go func() {
			q.Close()
			w.Close()
		}()
		all, _ := io.ReadAll(r)
		if got := string(all); strings.Count(got, "a line") != size || strings.Count(got, "were lost") != 1 || !strings.Contains(got, "lines=7\n") {
			t.Errorf("%d lines, beginning %.300q", strings.Count(got, "\n"), got)
		}
	})
}

func TestAChangeOfTheHandlersLevelIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var level slog.LevelVar
		var got bytes.Buffer
		level.Set(slog.LevelError)
		q := New(slog.NewTextHandler(&got, &slog.HandlerOptions{Level: &level}))
		q.Logger().Warn("hidden")
		synctest.Wait()
		level.Set(slog.LevelInfo)
		q.Logger().Info("at once")
		synctest.Wait()
		level.Set(slog.LevelDebug)
		time.Sleep(levelEvery)
		synctest.Wait()
		q.Logger().Debug("soon")
		q.Close()
		if log := got.String(); strings.Contains(log, "hidden") || !strings.Contains(log, "at once") || !strings.Contains(log, "soon") {
			t.Errorf("the log is:\n%s", log)
		}
	})
}

type brokenWriter struct{ tries int }

func (b *brokenWriter) Write([]byte) (int, error) { b.tries++; return 0, errors.New("broken pipe") }

func TestAClosedReaderOnlyLosesLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &brokenWriter{}
		q := New(slog.NewTextHandler(w, nil))
		q.Logger().Info("one")
		q.Logger().Info("two")
		q.Close()
		if w.tries != 2 {
			t.Errorf("%d tries, want one for each line", w.tries)
		}
	})
}
