// Package hundred tests a cluster of 100 real nodes, which take code paths that small clusters never reach.
// The nodes run with the files of subak init on an emulated network, and their only seed is a DNS name.
// Visitors and a flood keep arriving through a power cut, a partition, a change of the limit and a deploy,
// and the tests judge what an origin receives.
// The package contains only tests; run them as root with make suite NAME=hundred.
//
// Its API may change at any time.
package hundred
