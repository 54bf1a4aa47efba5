package checker

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/config"
)

func percent(f float64) string { return fmt.Sprintf("%.1f %%", 100*f) }

// part formats a percentage from the scenario file.
func part(p config.Percent) string { return strings.TrimSuffix(p.String(), "%") + " %" }

func fraction(p config.Percent) float64 { return float64(p) / float64(config.Whole) }

// rate formats requests/s.
func rate(f float64) string { return count(int64(f+0.5)) + "/s" }

func count(n int64) string { return humanize.Comma(n) }

// duration formats d with three or four digits.
func duration(d time.Duration) string {
	switch {
	case d < 100*time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	case d < 10*time.Second:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// list joins the nodes' names and abbreviates a long list.
func (j *checker) list(nodes []int) string {
	const most = 4
	if len(nodes) > most {
		return fmt.Sprintf("%s and %d more", j.list(nodes[:most-1]), len(nodes)-most+1)
	}
	names := make([]string, len(nodes))
	for k, i := range nodes {
		names[k] = j.r.Nodes[i]
	}
	return strings.Join(names, ", ")
}
