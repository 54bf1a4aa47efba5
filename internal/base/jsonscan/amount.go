package jsonscan

import (
	"errors"
	"math"
	"strconv"
)

// AmountMax is the highest amount, so that sums of amounts do not overflow.
const AmountMax = 1_000_000_000_000

// Amount parses a JSON number, rounded up and capped at AmountMax. It returns -1 for a negative
// number or any other value.
func Amount(value []byte) int64 {
	if len(value) == 0 || value[0] < '0' || value[0] > '9' {
		return -1
	}
	x, err := strconv.ParseFloat(string(value), 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return -1
	}
	return int64(math.Ceil(min(x, AmountMax)))
}
