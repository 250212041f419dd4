command: ['it''s {nope}']
