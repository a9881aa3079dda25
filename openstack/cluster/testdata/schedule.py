"""Completes new servers in a Nova that has no conductor, scheduler or hypervisor.

    schedule.py NOVA_CONF ID,CELL,ADDRESS...

Each server becomes ACTIVE in the cell with that name, with an address in the network "private".
"""

import sys

from nova import config, context, objects
from nova.network import model

objects.register_all()
config.parse_args([], default_config_files=[sys.argv[1]])
admin = context.get_admin_context()
cells = {cell.name: cell for cell in objects.CellMappingList.get_all(admin)}

for argument in sys.argv[2:]:
    server_id, cell, address = argument.split(",")
    request = objects.BuildRequest.get_by_instance_uuid(admin, server_id)

    subnet = model.Subnet(cidr="10.0.0.0/24", ips=[model.FixedIP(address=address)])
    network = model.Network(label="private", subnets=[subnet])
    interface = model.VIF(address="fa:16:3e:00:00:01", network=network)

    with context.target_cell(admin, cells[cell]) as in_cell:
        server = request.get_new_instance(in_cell)
        server.vm_state, server.task_state = "active", None
        server.info_cache.network_info = model.NetworkInfo([interface])
        server.create()

    mapping = objects.InstanceMapping.get_by_instance_uuid(admin, server_id)
    mapping.cell_mapping = cells[cell]
    mapping.save()
    request.destroy()
