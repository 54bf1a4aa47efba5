package snippet

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The fallback is what a proxy does with a request that no node decides. By default it refuses.

func (w *writer) parseFallback() error {
	w.passes = map[string]bool{}
	for _, text := range w.Fallback {
		class, choice, named := strings.Cut(text, "=")
		if !named {
			class, choice = "", text
		}
		choice = strings.ToLower(choice)
		if choice != "pass" && choice != "refuse" {
			return fmt.Errorf("--fallback %q: write refuse or pass, with BUDGET/CLASS= before it for one class. "+
				"In place of a rate, leave the flag out: the proxy then asks the other nodes", text)
		}
		w.passes[class] = choice == "pass"
	}
	return nil
}

// passesAll returns the fallback of a proxy that knows no classes.
func (w *writer) passesAll() (bool, error) {
	for class := range w.passes {
		if class != "" {
			return false, fmt.Errorf("--fallback: %s can only refuse or pass all classes alike", w.proxy)
		}
	}
	return w.passes[""], nil
}

func (w *writer) setFallbacks(buckets []*bucket) error {
	classes := map[string]bool{}
	for _, b := range buckets {
		passes, named := w.passes[b.name()]
		b.passes, classes[b.name()] = passes || !named && w.passes[""], true
	}
	for class := range w.passes {
		if class != "" && !classes[class] {
			return fmt.Errorf("--fallback: the listener charges no class %q; choose from %s", class, strings.Join(slices.Sorted(maps.Keys(classes)), ", "))
		}
	}
	return nil
}
