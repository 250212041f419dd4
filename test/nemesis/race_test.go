// SPDX-License-Identifier: Apache-2.0

//go:build race

package nemesis

// raced: the program is built with the race detector, too.
const raced = true

// The load of a short life is light with the race detector, which makes clients and switch take
// ten times as long. Each node still has one client that retries and one that does not.
const shortTasks, shortClients = 600, 2
