run: "  "
