listeners: []
