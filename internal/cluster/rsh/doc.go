// SPDX-License-Identifier: Apache-2.0

// Package rsh is the protocol between `volley rsh` and the worker's agent, on a task's socket
// (VOLLEY_SOCKET). [PrepareMPIDaemon] adapts the one command that Open MPI sends through it.
//
//	task                              agent
//	  Magic + request + "\n"  -->
//	                          <--  Ready
//	  Stdin, StdinEnd, Signal -->
//	                          <--  Stdout, Stderr, StdinAck, and Exit or Error at the end
//
// The request is a line, like everything else on that socket. Frames follow: a kind byte, a four-byte
// little-endian length, and the payload. No frame is sent before Ready, because the line reader reads
// ahead.
//
// # Order, blocking, limits
//
// Frames are ordered in each direction. Output is flow-controlled by blocking writes. At most Window
// bytes of stdin are sent beyond what StdinAck has acknowledged, so a program that does not read
// neither delays signals nor hides a closed connection. Once it has closed its stdin, no more is
// acknowledged. A frame has at most MaxFrame bytes, a request MaxRequest. Either side treats a
// connection that closes before Exit or Error as the end of the program.
package rsh
