// Package buildinfo reports which version of Subak a program contains, whether the
// program is the subak command or embeds a node.
package buildinfo

import (
	"cmp"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"
)

const module = "github.com/subak-io/subak"

// Linked is the version given to the linker, if any. The command sets it before it starts.
var Linked string

// Info describes a build. It is the output of subak version --json.
type Info struct {
	Version string `json:"version"`
	// Revision is the commit. Go does not record it for a module that was fetched by its
	// tag; there Checksum, as in go.sum, identifies the source.
	Revision string `json:"revision,omitempty"`
	Checksum string `json:"checksum,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// Read describes the running program.
func Read() Info {
	build, _ := debug.ReadBuildInfo()
	return describe(cmp.Or(build, &debug.BuildInfo{}), Linked)
}

// commitIn finds the commit in a pseudo-version or in the output of git describe.
var commitIn = regexp.MustCompile(`(?:[-.]\d{14}-|-\d+-g)([0-9a-f]{7,40})(?:[-+]dirty)?$`)

func describe(build *debug.BuildInfo, linked string) Info {
	info := Info{Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	ours := &debug.Module{}
	for _, dep := range build.Deps {
		if dep.Path == module {
			ours = cmp.Or(dep.Replace, dep) // a replacement by a directory has the version "(devel)"
		}
	}
	if build.Main.Path == module { // otherwise the VCS settings describe the embedding program's repository
		ours = &build.Main
		for _, s := range build.Settings {
			switch s.Key {
			case "vcs.revision":
				info.Revision = s.Value
			case "vcs.modified":
				info.Modified = s.Value == "true"
			}
		}
	}
	info.Version, info.Checksum = cmp.Or(linked, ours.Version, "unknown"), ours.Sum
	for _, version := range []string{ours.Version, linked} {
		if m := commitIn.FindStringSubmatch(version); m != nil {
			info.Revision = cmp.Or(info.Revision, m[1])
		}
	}
	return info
}

// Collector exports the build as the metric budget_build_info.
func Collector() prometheus.Collector {
	info := Read()
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "budget_build_info", Help: "Always 1. The labels name Subak's version and commit, also in a program that embeds a node.",
		ConstLabels: prometheus.Labels{"version": info.Version, "revision": info.Revision, "goversion": info.Go},
	}, func() float64 { return 1 })
}
