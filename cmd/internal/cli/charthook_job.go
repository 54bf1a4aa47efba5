package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

// envChartJob is the variable in which the chart passes a chartJob as JSON.
const envChartJob = "CHART_JOB"

// chartJob describes the surroundings of one of the chart's Jobs.
type chartJob struct {
	// Mounts has the supply of each of the pods' volumes, by mount path.
	Mounts map[string]supply `json:"mounts"`
	// OptionalVariables may have a value in the pods although they have none in the Job.
	OptionalVariables []string `json:"optional_variables"`
	// InstalledFile is the configuration file that the pods have now. It is missing at an installation.
	InstalledFile string `json:"installed_file"`
	// PeersService and ReadyService resolve to the addresses of all pods, and of the ready ones.
	PeersService string `json:"peers_service"`
	ReadyService string `json:"ready_service"`

	env    []string
	lookup func(ctx context.Context, host string) ([]string, error)
}

// supply says whether the pods may find more files in a volume than the Job does. With any other
// value, they find the same.
type supply string

const (
	supplyOptional   supply = "optional"   // only if the Job finds the volume empty
	supplyIncomplete supply = "incomplete" // yes
)

func (p *program) chartJob() (*chartJob, error) {
	text := p.getenv(envChartJob)
	if text == "" {
		return nil, &failure{exitUsage, errors.New(envChartJob + " is not set"), fixChart}
	}
	j := &chartJob{lookup: net.DefaultResolver.LookupHost}
	if err := json.Unmarshal([]byte(text), j); err != nil {
		return nil, &failure{exitUsage, fmt.Errorf("%s: %w", envChartJob, err), fixChart}
	}
	j.env = slices.DeleteFunc(slices.Clone(p.env), func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		return value == "" && slices.Contains(j.OptionalVariables, name)
	})
	return j, nil
}

// pending reports whether the Job lacks a file or a directory's content that the pods may have.
func (j *chartJob) pending(path string) bool {
	path, _ = filepath.Abs(path) // the working directory is the image's root
	for dir := path; ; dir = filepath.Dir(dir) {
		if s, ok := j.Mounts[dir]; ok {
			switch s {
			case supplyOptional: // the pods have more only if the Job finds the whole volume empty
				return hasNothing(dir)
			case supplyIncomplete:
				return hasNothing(path)
			}
			return false
		}
		if dir == filepath.Dir(dir) {
			return false
		}
	}
}

// hasNothing reports whether a path is missing or is an empty directory. The entries that the kubelet
// puts into every volume do not count.
func hasNothing(path string) bool {
	entries, err := os.ReadDir(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") })
}

// pendingSource is like pending for the source of a reference, env:NAME or file:PATH.
func (j *chartJob) pendingSource(source string) bool {
	if path, ok := strings.CutPrefix(source, "file:"); ok {
		return j.pending(path)
	}
	name := strings.TrimPrefix(source, "env:")
	isSet := slices.ContainsFunc(j.env, func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	return !isSet && slices.Contains(j.OptionalVariables, name)
}

// countPods returns how many pods run, how many are ready, and how many are not among nodes. It uses DNS,
// because the Job has no permissions in the Kubernetes API.
func (j *chartJob) countPods(ctx context.Context, nodes []config.Node) (all, ready, surplus int, err error) {
	readyPods, err := j.addresses(ctx, j.ReadyService)
	if err != nil {
		return 0, 0, 0, err
	}
	pods, err := j.addresses(ctx, j.PeersService)
	if err != nil {
		return 0, 0, 0, err
	}
	all = len(pods)
	for _, n := range nodes {
		remaining, err := j.addresses(ctx, n.Name+"."+j.PeersService)
		if err != nil {
			return 0, 0, 0, err
		}
		pods = slices.DeleteFunc(pods, func(address string) bool { return slices.Contains(remaining, address) })
	}
	return all, len(readyPods), len(pods), nil
}

// addresses resolves a name. A Service without endpoints has no addresses.
func (j *chartJob) addresses(ctx context.Context, host string) ([]string, error) {
	found, err := j.lookup(ctx, host)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return nil, nil
	}
	return found, err
}
