command: [sleep, 1, 1.10, 1e-4, yes, true, 0x1F, 017, "", ~x, -v]
env: {A: 1.10, B: true, C: "", D: 2026-11-20}
labels: {team: vision, 2026: q4}
