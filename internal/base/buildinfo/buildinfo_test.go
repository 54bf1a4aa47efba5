package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestTheVersionIsSubaksHoweverItWasBuilt(t *testing.T) {
	const (
		pseudo = "v0.2.1-0.20261225030000-0123456789ab"
		ours   = "mod\t" + module + "\t"
		vcs    = "build\tvcs.revision=fedcba\nbuild\tvcs.modified=true\n"
		host   = "mod\texample.com/host\tv9.0.0\t\n" + vcs + "dep\t" + module + "\t"
	)
	for _, c := range []struct {
		name, build, linked string
		want                Info
	}{
		{"checkout", ours + "(devel)\t\n" + vcs, "1.2.3", Info{Version: "1.2.3", Revision: "fedcba", Modified: true}},
		{"git describe", ours + "(devel)\t\n", "v0.2.0-3-gabc1234", Info{Version: "v0.2.0-3-gabc1234", Revision: "abc1234"}},
		{"installed commit", ours + pseudo + "\th1:a\n", "", Info{Version: pseudo, Revision: "0123456789ab", Checksum: "h1:a"}},
		{"installed tag", ours + "v0.2.0\th1:a\n", "", Info{Version: "v0.2.0", Checksum: "h1:a"}},
		{"embedded commit", host + pseudo + "\th1:a\n", "", Info{Version: pseudo, Revision: "0123456789ab", Checksum: "h1:a"}},
		{"embedded tag", host + "v0.2.0\th1:a\n", "", Info{Version: "v0.2.0", Checksum: "h1:a"}},
		{"replaced", host + pseudo + "\n=>\t../subak\t(devel)\t\n", "", Info{Version: "(devel)"}},
		{"no information", "", "", Info{Version: "unknown"}},
	} {
		build, err := debug.ParseBuildInfo(c.build)
		if err != nil {
			t.Fatal(err)
		}
		got := describe(build, c.linked)
		got.Go, got.Platform = "", ""
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
