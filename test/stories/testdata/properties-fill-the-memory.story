# Pictures travel in properties. Neither an absent viewer nor hung ones take all memory.
set disk=512
sleeper connect keep=3600
sleeper sub command qos=1
sleeper drop
away connect keep=3600
away sub picture qos=1
away drop
hung connect
hung sub picture qos=1
hung hold
p pub picture qos=1 size=300000 properties times=200
p pub command qos=1
