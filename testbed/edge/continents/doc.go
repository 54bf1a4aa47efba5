// Package continents runs the files of subak init --job edge on five real nodes that are 65 to 270 ms
// apart, and checks what calm domains and their visitors pay for the caps.
//
// The tests need the build tag edge, and network namespaces: run make suite NAME=edge.
package continents
