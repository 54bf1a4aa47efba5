package quota

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// Memory limits for the poll requests of proxies. An HAProxy that reports 100,000 tenants stays
// within all of them.
const (
	pollBytesMax = 8 << 20
	// A poll of up to smallPollBytes is always read, so that large polls cannot keep other proxies
	// from getting their quotas.
	smallPollBytes = 16 << 10
	// intakeBytesMax bounds the total size of the polls in flight, not counting the first
	// smallPollBytes of each.
	intakeBytesMax = 2 * pollBytesMax
	tenantsEach    = 1 << 17
)

var errIntakeFull = errors.New("too many large questions are under way; ask again")

// intake bounds the memory of the poll requests that are being read and processed.
type intake struct {
	bytes atomic.Int64
	large sync.Mutex // held while a large poll is parsed and processed
}

// take reads a request body and, if that succeeds, passes it to use.
func (in *intake) take(r io.Reader, use func(body []byte)) error {
	counted := &countedBody{Reader: r, intake: in}
	defer func() { in.bytes.Add(-counted.charged()) }()
	body, err := io.ReadAll(counted)
	if err != nil {
		return err
	}
	if len(body) > smallPollBytes {
		in.large.Lock()
		defer in.large.Unlock()
	}
	use(body)
	return nil
}

type countedBody struct {
	io.Reader
	intake *intake
	read   int64
}

func (b *countedBody) charged() int64 { return max(b.read-smallPollBytes, 0) }

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	before := b.charged()
	b.read += int64(n)
	if more := b.charged() - before; more > 0 && b.intake.bytes.Add(more) > intakeBytesMax {
		return n, errIntakeFull
	}
	return n, err
}

// checkLists rejects a poll's JSON text if it has too many array elements. It runs before decoding,
// because three bytes of text could become a hundred bytes of memory. Elements of the outermost
// arrays count against the limit on buckets, and elements of nested arrays against the limit on
// tenants.
func checkLists(text []byte) error {
	var buckets, tenants int
	var lists uint64 // a stack with one bit per open bracket, innermost in the lowest bit: 1 for an array, 0 for an object
	for i, quoted := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case quoted:
		case c == '[' || c == '{':
			if lists <<= 1; lists >= 1<<32 {
				return errors.New("lists are nested too deeply")
			}
			if c == '[' {
				lists |= 1
			}
		case c == ']' || c == '}':
			lists >>= 1
		case c == ',' && lists == 1:
			buckets++
		case c == ',' && lists&1 == 1:
			tenants++
		}
	}
	switch {
	case buckets >= reportsEach:
		return fmt.Errorf("buckets: want at most %d", reportsEach)
	case tenants >= tenantsEach:
		return fmt.Errorf("tenants: want at most %d; sum up the others with \"rest\":true", tenantsEach)
	}
	return nil
}
