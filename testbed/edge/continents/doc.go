// Package continents runs the files of subak init --job edge on real nodes, each in its own network
// namespace. It checks what calm domains and their visitors pay for the caps when the nodes are far apart,
// and that the caps hold when the network is cut.
//
// Its API may change at any time.
//
// The tests need the build tag edge, and network namespaces: run make suite NAME=edge.
package continents
