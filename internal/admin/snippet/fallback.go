package snippet

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// fallback is a proxy's policy while the node is unreachable: pass everything, or admit a fixed
// rate. The zero value refuses everything.
type fallback struct {
	pass bool
	rate allocator.Rate
}

func (w *writer) parseFallback() error {
	w.fallback = map[string]fallback{}
	for _, text := range w.Fallback {
		class, choice, named := strings.Cut(text, "=")
		if !named {
			class, choice = "", text
		}
		amount, err := config.ParseAmount(choice)
		choice = strings.ToLower(choice)
		if err != nil && choice != "pass" && choice != "refuse" {
			return fmt.Errorf("--fallback %q: write refuse, pass or a rate such as 50/s, with BUDGET/CLASS= before it for one class", text)
		}
		w.fallback[class] = fallback{choice == "pass", amount.Rate}
	}
	return nil
}

// passOrRefuse returns the fallback for a proxy that can only pass all requests or refuse all
// requests.
func (w *writer) passOrRefuse(byDefault bool) (pass bool, err error) {
	pass = byDefault
	for class, f := range w.fallback {
		if class != "" || f.rate > 0 {
			return false, fmt.Errorf("--fallback: %s can only refuse or pass, for all classes alike", w.proxy)
		}
		pass = f.pass
	}
	return pass, nil
}

// setFallbacks divides the fallback rate of each class evenly among the class's buckets.
func (w *writer) setFallbacks(buckets []*bucket) error {
	parts := map[string]int64{}
	for _, b := range buckets {
		parts[b.name()]++
	}
	for class := range w.fallback {
		if class != "" && parts[class] == 0 {
			return fmt.Errorf("--fallback: the listener charges no class %q; choose from %s", class, strings.Join(slices.Sorted(maps.Keys(parts)), ", "))
		}
	}
	for _, b := range buckets {
		f, named := w.fallback[b.name()]
		if !named {
			f = w.fallback[""]
		}
		b.fallback = number(perSecond(f.rate) / float64(b.Cost*parts[b.name()]))
		if f.pass {
			b.fallback = `"pass"`
		}
	}
	return nil
}

func perSecond(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

func number(x float64) string { return strconv.FormatFloat(x, 'g', 10, 64) }
