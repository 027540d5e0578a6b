// Package netns runs the processes of a test on separate virtual hosts: Linux network namespaces on one bridge,
// between which nftables can drop packets. This behaves like a real partition, in which neither side is notified
// and TCP keeps retransmitting. The machine's own network is not affected. The package needs root, ip and nft.
package netns
