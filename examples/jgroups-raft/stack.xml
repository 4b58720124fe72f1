<!-- TCP between fixed members, so a node sends nothing to other addresses. Failures are detected sooner than by default. -->
<config xmlns="urn:org:jgroups">
    <TCP bind_addr="${host}" bind_port="${port}" port_range="0" diag.enabled="false" sock_conn_timeout="300"/>
    <TCPPING initial_hosts="${hosts}" port_range="0"/>
    <MERGE3 min_interval="1000" max_interval="2000"/>
    <FD_ALL3 interval="300" timeout="1500"/>
    <VERIFY_SUSPECT2 timeout="300"/>
    <pbcast.NAKACK2 use_mcast_xmit="false" xmit_interval="200"/>
    <UNICAST3 xmit_interval="200"/>
    <pbcast.STABLE/>
    <raft.NO_DUPES/>
    <pbcast.GMS print_local_addr="false" join_timeout="1000"/>
    <FRAG4/>
    <raft.ELECTION/>
    <raft.RAFT members="${names}" raft_id="${name}" log_dir="." log_use_fsync="true" max_log_size="${limit}" resend_interval="200"/>
</config>
