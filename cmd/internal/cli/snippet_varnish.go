package cli

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// varnishThreads asks the running Varnish for the most threads that it starts. VCL cannot read that number.
func varnishThreads(ctx context.Context) (int, error) {
	threads := 1
	for _, name := range []string{"thread_pools", "thread_pool_max"} {
		out, err := exec.CommandContext(ctx, "varnishadm", "param.show", name).CombinedOutput()
		value := regexp.MustCompile(`Value is: (\d{1,9})\b`).FindSubmatch(out)
		if err != nil || value == nil {
			if err != nil && len(out) == 0 {
				out = []byte(err.Error())
			}
			return 0, fmt.Errorf("varnishadm does not tell %s (%s); run this command as root while Varnish runs, or pass thread_pools times thread_pool_max with --threads",
				name, strings.Join(strings.Fields(string(out)), " "))
		}
		n, _ := strconv.Atoi(string(value[1])) // it has at most nine digits
		threads *= n
	}
	return threads, nil
}
