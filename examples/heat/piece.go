// SPDX-License-Identifier: Apache-2.0

package main

// piece is one rank's part of the rod.
type piece struct {
	first       int
	cells, next []float64
}

func newPiece(rod []float64, first, end int) *piece {
	return &piece{first: first, cells: append([]float64{}, rod[first:end]...), next: make([]float64, end-first)}
}

// edges are the cells at the ends of a piece, or those beside them.
type edges struct {
	Left, Right float64
	// Stop: this rank, or any, was told to stop.
	Stop bool
}

// step advances the diffusion by one time step. A cell's new value does not depend on how the rod is
// split, so the result is bit-identical for any number of ranks.
func (p *piece) step(around edges) {
	for i, v := range p.cells {
		left, right := around.Left, around.Right
		if i > 0 {
			left = p.cells[i-1]
		}
		if i < len(p.cells)-1 {
			right = p.cells[i+1]
		}
		flow := left - v
		flow += right - v
		p.next[i] = v + float64(0.25*flow) // the conversion prevents a fused multiply-add
	}
	p.cells, p.next = p.next, p.cells
}
