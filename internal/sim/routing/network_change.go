package routing

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Change is a what-if change to a network, in the syntax of the command-line flags. The zero value
// changes nothing.
type Change struct {
	Capacity []string // for example fra=50%, or gru=4000/s for a new backend at that place
	Demand   []string // ams=300%, ams=900/s, all=+20%
	RTT      []string // ams:fra=80ms
	Without  []string // backends
}

// Description describes the change in one line, which is empty for no change.
func (c Change) Description() string {
	var words []string
	add := func(what string, items []string) {
		for _, item := range items {
			words = append(words, what+" "+item)
		}
	}
	add("capacity", c.Capacity)
	add("demand", c.Demand)
	add("round trip", c.RTT)
	add("without", c.Without)
	return strings.Join(words, ", ")
}

// With returns a changed copy of the network. An error names the flag that caused it.
func (n *Network) With(c Change) (changed *Network, warnings []string, err error) {
	changed = &Network{Locations: slices.Clone(n.Locations), Places: n.Places, Backends: slices.Clone(n.Backends)}
	if err := cmp.Or(
		eachPair("--set-capacity", c.Capacity, changed.setCapacity, &warnings),
		eachPair("--set-demand", c.Demand, changed.setDemand, &warnings),
		eachPair("--set-rtt", c.RTT, changed.setRTT, &warnings),
	); err != nil {
		return nil, nil, err
	}
	for _, name := range c.Without {
		j, err := find("backend", strings.TrimSpace(name), changed.BackendNames())
		if err != nil {
			return nil, nil, fmt.Errorf("--without: %w", err)
		}
		changed.Backends = slices.Delete(changed.Backends, j, j+1)
	}
	if err := changed.check(); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", c.Description(), err)
	}
	return changed, warnings, nil
}

func eachPair(flag string, pairs []string, set func(name, value string, warnings *[]string) error, warnings *[]string) error {
	var seen []string
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		var err error
		switch {
		case !ok:
			err = yamlfile.Wrong("this is not NAME=VALUE", "use commas only between pairs, not within numbers")
		case slices.Contains(seen, name):
			err = yamlfile.Wrong(name+" is there twice", "name it once")
		default:
			err = set(name, strings.TrimSpace(value), warnings)
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", flag, pair, err)
		}
		seen = append(seen, name)
	}
	return nil
}

// locate looks up name as a backend, or else as a place, and returns the indexes of the backend and
// of the place. backend is -1 if name is only a place.
func (n *Network) locate(name string) (backend, place int, err error) {
	if j, err := find("backend", name, n.BackendNames()); err == nil {
		return j, slices.Index(n.Places, n.Backends[j].Place), nil
	}
	if place, err = find("place", name, n.Places); err != nil {
		all := slices.Concat(n.BackendNames(), n.Places)
		slices.Sort(all)
		_, other := find("backend or place", name, slices.Compact(all))
		err = cmp.Or(other, err)
	}
	return -1, place, err
}

func (n *Network) setCapacity(name, value string, warnings *[]string) error {
	j, place, err := n.locate(name)
	if err != nil {
		return err
	}
	if j < 0 {
		if there := slices.IndexFunc(n.Backends, func(b Backend) bool { return b.Place == n.Places[place] }); there >= 0 {
			return yamlfile.Wrong(name+" is a place that has a backend", "name the backend, such as "+n.Backends[there].Name)
		}
		added := backendAt(n.Places[place], 0)
		if len(n.Backends) > 0 { // assume the same service times as the existing backends
			added.Base, added.Queue = n.Backends[0].Base, n.Backends[0].Queue
		}
		j = len(n.Backends)
		n.Backends = append(n.Backends, added)
	}
	b := &n.Backends[j]
	if b.Capacity, err = rateOrPercent(value, b.Capacity, warnings); b.Capacity == 0 {
		n.Backends = slices.Delete(n.Backends, j, j+1)
	}
	return err
}

func (n *Network) setDemand(name, value string, warnings *[]string) error {
	i, err := find("location", name, n.LocationNames())
	switch {
	case err == nil:
		n.Locations[i].Demand, err = rateOrPercent(value, n.Locations[i].Demand, warnings)
	case name == "all":
		var total float64
		total, err = rateOrPercent(value, n.Demand(), warnings)
		n.scaleDemand(total)
	}
	return err
}

func (n *Network) setRTT(route, value string, _ *[]string) error {
	from, to, ok := strings.Cut(route, ":")
	if !ok {
		return yamlfile.Wrong("this is not a route", "write LOCATION:BACKEND=80ms")
	}
	i, noLocation := find("location", from, n.LocationNames())
	_, place, noPlace := n.locate(to)
	rtt, noTime := yamlfile.ParseDuration(value)
	if err := cmp.Or(noLocation, noPlace, noTime); err != nil {
		return err
	}
	if strings.ContainsAny(value, "+-") || rtt.Seconds() > maxSeconds {
		return yamlfile.Wrong(value+" is not a round trip", fmt.Sprintf("write the whole time, from 0ms to %ds", maxSeconds))
	}
	l := &n.Locations[i]
	l.RTT = slices.Clone(l.RTT)
	l.RTT[place] = rtt.Seconds()
	return nil
}
