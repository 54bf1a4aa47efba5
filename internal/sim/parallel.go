package sim

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
)

// Parallel calls do for each index from 0 to n-1 on a pool of workers. It stops at the first error
// or when ctx is done. After each call it calls progress, which may be nil; calls to progress never
// overlap.
func Parallel(ctx context.Context, workers, n int, progress func(done, all int), do func(int) error) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var group sync.WaitGroup
	var mu sync.Mutex // guards done
	done := 0
	for range max(workers, 1) {
		group.Go(func() {
			for at := int(next.Add(1) - 1); at < n && running.Err() == nil; at = int(next.Add(1) - 1) {
				if err := do(at); err != nil {
					stop(err)
				}
				mu.Lock()
				done++
				if progress != nil {
					progress(done, n)
				}
				mu.Unlock()
			}
		})
	}
	group.Wait()
	return cmp.Or(ctx.Err(), context.Cause(running))
}
