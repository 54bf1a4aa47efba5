package web

import (
	"fmt"
	"net/http"
	"os"
	"reflect"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
)

func TestProfilesHaveTheFormatsOfGosTools(t *testing.T) {
	s := serve(t, Config{}, &scripted{scene: fiveCities()})
	for path, want := range map[string]string{"heap?gc=1": "alloc_objects", "allocs?seconds=0.01": "alloc_objects", "profile?seconds=0.01": "samples"} {
		_, body := call(t, s, http.MethodGet, profilesPath+path)
		if p, err := profile.Parse(strings.NewReader(body)); err != nil || p.SampleType[0].Type != want {
			t.Errorf("%s is no profile of %s: %v", path, want, err)
		}
	}
	symbol := fmt.Sprintf("symbol?0+%#x", reflect.ValueOf(serveSymbols).Pointer())
	for path, want := range map[string]string{
		"": "heap?debug=1", "goroutine?debug=1": t.Name(), "cmdline": os.Args[0], "trace?seconds=0.01": " trace",
		symbol: "web.serveSymbols", "nothing": "no such profile",
	} {
		if _, body := call(t, s, http.MethodGet, profilesPath+path); !strings.Contains(body, want) {
			t.Errorf("%s lacks %q: %.200q", path, want, body)
		}
	}
}

func TestAProfileOfASpanHasOnlyWhatChanged(t *testing.T) {
	p := pprof.NewProfile(t.TempDir()) // a name can be used only once
	p.Add("before", 1)
	change, err := changeDuring(p, func() { p.Add("during", 1) })
	if err != nil || len(change.Sample) != 1 || change.Sample[0].Value[0] != 1 {
		t.Errorf("got %v, %v, want one sample", change, err)
	}
}
