run: echo {city}; sleep 0.2
map: {over: cities.csv}
