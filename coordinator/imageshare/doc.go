// SPDX-License-Identifier: Apache-2.0

// Package imageshare decides where each node gets a container image, so that
// a cluster pulls and unpacks it once.
//
// Nodes report their images. Of those that wait for the same image and can
// reach each other, one is told to pull it. The others copy it from nodes that
// have it, at most three from each at a time, so copies spread as a tree: a
// thousand nodes take five rounds.
//
// # Failures
//
// A puller that leaves, fails or stalls is replaced. The planner cannot tell a
// failure of one node (a full disk, no login) from one of the image, so from
// the second failure on, each lets eight more nodes pull at once. An image that
// nobody can pull fails on a thousand nodes in six rounds.
//
// A source is not used for a while after a copy from it has failed. A node whose
// copies keep failing pulls for itself.
//
// # Reports
//
// A report repeats all images of a node and may cross an order, so only a change
// of state counts. A worker therefore reports another state between an order and
// its next WAITING.
//
// Nothing is journaled: a new leader learns everything from the reports. The
// caller passes the time. A Planner is not safe for concurrent use.
package imageshare
