// Package overload checks that the files of subak init, unchanged, survive a flood, a stalled origin
// and a full disk. Real nodes are started with the commands that subak init prints, each cluster on a
// small file system of its own, in namespaces that the tests create.
//
// Its API may change at any time.
//
// It also checks that the edge job serves visitors beside clients that cancel streams, never read or
// reconnect at once.
//
// The tests need the build tag overload: run make suite NAME=overload. The flag -flood sets the duration
// of the flood.
package overload
