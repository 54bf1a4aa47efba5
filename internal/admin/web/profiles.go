package web

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"
)

// This file serves the routes that "go tool pprof" and "go tool trace" expect. It does not use
// net/http/pprof, whose import publishes them on the default mux of every program that embeds a node.

const profilesPath = "/debug/pprof/"

func profileRoutes() []route {
	return []route{
		{profilesPath, http.MethodGet, private, serveNamedProfile},
		{profilesPath + "cmdline", http.MethodGet, private, serveCommandLine},
		{profilesPath + "symbol", http.MethodGet, private, serveSymbols},
		{profilesPath + "profile", http.MethodGet, private, serveRecording(pprof.StartCPUProfile, pprof.StopCPUProfile, 30*time.Second)},
		{profilesPath + "trace", http.MethodGet, private, serveRecording(trace.Start, trace.Stop, time.Second)},
	}
}

func serveNamedProfile(w http.ResponseWriter, r *http.Request) {
	span, ok := profileSpan(w, r, 0)
	if !ok {
		return
	}
	name := strings.TrimPrefix(r.URL.Path, profilesPath)
	switch p := pprof.Lookup(name); {
	case name == "":
		writeProfileIndex(w)
	case p == nil:
		fail(w, http.StatusNotFound, "no such profile: "+profilesPath+" lists them")
	case span > 0:
		writeProfileChange(w, r, p, span)
	default:
		writeProfile(w, r, p)
	}
}

func writeProfileIndex(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintln(w, "<!doctype html><title>Profiles</title><ul>")
	for _, p := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"./%[1]s?debug=1\">%[1]s</a> (%d)\n", html.EscapeString(p.Name()), p.Count())
	}
	for _, name := range []string{"cmdline", "profile", "trace"} {
		fmt.Fprintf(w, "<li><a href=\"./%[1]s\">%[1]s</a>\n", name)
	}
	fmt.Fprintln(w, "</ul>")
}

func writeProfile(w http.ResponseWriter, r *http.Request, p *pprof.Profile) {
	number := func(parameter string) int {
		n, _ := strconv.Atoi(r.URL.Query().Get(parameter))
		return n
	}
	if p.Name() == "heap" && number("gc") > 0 {
		runtime.GC()
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	if number("debug") != 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}
	_ = p.WriteTo(w, number("debug")) // fails only if the client has left
}

// writeProfileChange sends the difference between the profile now and after span.
func writeProfileChange(w http.ResponseWriter, r *http.Request, p *pprof.Profile, span time.Duration) {
	change, err := changeDuring(p, func() { awaitSpan(r, span) })
	if err != nil {
		fail(w, http.StatusInternalServerError, "compare the profiles: "+err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_ = change.Write(w) // fails only if the client has left
}

func changeDuring(p *pprof.Profile, wait func()) (*profile.Profile, error) {
	before, err := readProfile(p)
	if err != nil {
		return nil, err
	}
	wait()
	after, err := readProfile(p)
	if err != nil {
		return nil, err
	}
	before.Scale(-1)
	after.DurationNanos = after.TimeNanos - before.TimeNanos
	return profile.Merge([]*profile.Profile{before, after})
}

func readProfile(p *pprof.Profile) (*profile.Profile, error) {
	var encoded bytes.Buffer
	if err := p.WriteTo(&encoded, 0); err != nil {
		return nil, err
	}
	return profile.Parse(&encoded)
}

// serveRecording streams what the runtime records between start and stop.
func serveRecording(start func(io.Writer) error, stop func(), defaultSpan time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		span, ok := profileSpan(w, r, defaultSpan)
		if !ok {
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		if err := start(w); err != nil {
			fail(w, http.StatusInternalServerError, "start the recording: "+err.Error())
			return
		}
		defer stop()
		awaitSpan(r, span)
	}
}

// profileSpan reads the parameter "seconds", and extends the write deadline by that time. On failure it
// writes the error response and returns false.
func profileSpan(w http.ResponseWriter, r *http.Request, defaultSpan time.Duration) (span time.Duration, ok bool) {
	span = defaultSpan
	if text := r.URL.Query().Get("seconds"); text != "" {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil || !(n > 0 && n <= profileSecondsMax) {
			fail(w, http.StatusBadRequest, fmt.Sprintf("seconds must be over 0 and at most %d", profileSecondsMax))
			return 0, false
		}
		span = time.Duration(n * float64(time.Second))
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(span + writeTimeout))
	return span, true
}

func awaitSpan(r *http.Request, span time.Duration) {
	select {
	case <-time.After(span):
	case <-r.Context().Done():
	}
}

func serveCommandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, strings.Join(os.Args, "\x00"))
}

// serveSymbols names the functions at the addresses in the query, which are separated by plus signs.
func serveSymbols(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "num_symbols: 1") // any number above 0 means that the program has symbols
	for text := range strings.SplitSeq(r.URL.RawQuery, "+") {
		address, _ := strconv.ParseUint(text, 0, 64)
		if f := runtime.FuncForPC(uintptr(address)); f != nil {
			fmt.Fprintf(w, "%#x %s\n", address, f.Name())
		}
	}
}
