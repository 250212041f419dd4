// SPDX-License-Identifier: Apache-2.0

//go:build !race

package nemesis

const raced = false

const shortTasks, shortClients = 5000, 4
