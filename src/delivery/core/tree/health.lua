local status = obj.status or {}
if status.observedGeneration == nil or status.observedGeneration ~= obj.metadata.generation then
  return { status = "Progressing", message = "Waiting for the controller to see this generation" }
end
local conditions = { Ready = {}, Reconciling = {}, Stalled = {} }
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end
local function health(state, condition)
  return { status = state, message = condition.message or "" }
end
if conditions.Stalled.status == "True" then
  return health("Degraded", conditions.Stalled)
elseif status.phase == "Failed" then
  return health("Degraded", conditions.Ready)
elseif conditions.Reconciling.status == "True" then
  return health("Progressing", conditions.Reconciling)
elseif conditions.Ready.status ~= "True" then
  return health("Progressing", conditions.Ready)
elseif conditions.Ready.reason == "Suspended" then
  return health("Suspended", conditions.Ready)
end
return health("Healthy", conditions.Ready)
